//! A gRPC client for the three etcd calls that the benchmark needs.
//!
//! The messages declare only the fields in use; the tags are those of etcd's `rpc.proto` and `kv.proto`.

use std::io;
use std::net::SocketAddr;

use bytes::{BufMut, Bytes, BytesMut};
use hyper::http::Request;
use prost::Message;
use tokio::net::TcpStream;

/// A gRPC message is preceded by a compression flag and a 32-bit length.
const PREFIX_BYTES: usize = 5;
/// Large enough that HTTP/2 flow control never delays a reply.
const RECEIVE_WINDOW: u32 = 16 << 20;

#[derive(Message)]
struct PutRequest {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes, tag = "2")]
    value: Vec<u8>,
}

#[derive(Message)]
struct RangeRequest {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bool, tag = "7")]
    serializable: bool,
}

#[derive(Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    entries: Vec<KeyValue>,
}

#[derive(Message)]
struct KeyValue {
    #[prost(bytes, tag = "5")]
    value: Vec<u8>,
}

#[derive(Message)]
struct StatusResponse {
    #[prost(message, required, tag = "1")]
    header: ResponseHeader,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

/// One HTTP/2 connection. Clones share it.
#[derive(Clone)]
pub struct Client {
    sender: h2::client::SendRequest<Bytes>,
    address: SocketAddr,
}

impl Client {
    pub async fn connect(address: SocketAddr) -> io::Result<Client> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut settings = h2::client::Builder::new();
        settings.initial_connection_window_size(RECEIVE_WINDOW);
        let (sender, connection) = settings.handshake(stream).await.map_err(io::Error::other)?;
        tokio::spawn(connection);
        Ok(Client { sender, address })
    }

    pub async fn put(&self, key: &str, value: &[u8]) -> io::Result<()> {
        self.call("KV/Put", &PutRequest { key: key.to_owned(), value: value.to_vec() }).await
    }

    /// Reads a key from the member's own state, without asking the leader.
    pub async fn get(&self, key: &str) -> io::Result<Vec<u8>> {
        let request = RangeRequest { key: key.to_owned(), serializable: true };
        let mut response: RangeResponse = self.call("KV/Range", &request).await?;
        response.entries.pop().map(|entry| entry.value).ok_or_else(|| io::Error::other("no such key"))
    }

    /// Returns the ID of this member and that of its leader, which is 0 if it has none.
    pub async fn member_and_leader(&self) -> io::Result<(u64, u64)> {
        let status: StatusResponse = self.call("Maintenance/Status", &()).await?;
        Ok((status.header.member_id, status.leader))
    }

    async fn call<R: Message + Default>(&self, method: &str, message: &impl Message) -> io::Result<R> {
        let request = Request::post(format!("http://{}/etcdserverpb.{method}", self.address))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())
            .map_err(io::Error::other)?;
        let mut framed = BytesMut::with_capacity(PREFIX_BYTES + message.encoded_len());
        framed.put_u8(0);
        framed.put_u32(message.encoded_len() as u32);
        message.encode(&mut framed)?;
        let reply = self.exchange(request, framed.freeze()).await.map_err(io::Error::other)?;
        // A call that fails has a status but no message.
        let body =
            reply.get(PREFIX_BYTES..).ok_or_else(|| io::Error::other(format!("etcd refused {method}")))?;
        Ok(R::decode(body)?)
    }

    async fn exchange(&self, request: Request<()>, body: Bytes) -> Result<Vec<u8>, h2::Error> {
        let (response, mut stream) = self.sender.clone().ready().await?.send_request(request, false)?;
        stream.send_data(body, true)?;
        let mut chunks = response.await?.into_body();
        let mut reply = Vec::new();
        while let Some(chunk) = chunks.data().await {
            let chunk = chunk?;
            chunks.flow_control().release_capacity(chunk.len())?;
            reply.extend_from_slice(&chunk);
        }
        Ok(reply)
    }
}
