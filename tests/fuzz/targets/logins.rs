//! Fuzz targets for authentication: Kerberos and DIGEST-MD5 tokens, keytabs, KDC replies and quorum
//! authentication packets.

/// The first token of a GSSAPI client: its framing and the unencrypted part of its AP-REQ.
pub mod aprequest {
    use oxkeeper::kerberos::token::ap_req;

    pub fn decode(data: &[u8]) -> bool {
        ap_req(data).is_ok()
    }

    pub fn check(data: &[u8]) {
        let Ok(request) = ap_req(data) else { return };
        assert_eq!(data[0], 0x60);
        assert!(!request.service.is_empty() || data.len() > 40);
        assert!(request.ticket.cipher.len() + request.authenticator.cipher.len() < data.len());
        assert_eq!(ap_req(&[data, b"x"].concat()), Err("extra bytes after the GSSAPI token"));
    }
}

/// A keytab file.
pub mod keytab {
    use oxkeeper::kerberos::keytab::parse;

    pub fn decode(data: &[u8]) -> bool {
        parse(data).is_ok()
    }

    pub fn check(data: &[u8]) {
        let Ok(keytab) = parse(data) else { return };
        assert!(keytab.entries.len() + keytab.holes <= data.len() / 5);
        let principals = keytab.principals();
        for entry in &keytab.entries {
            assert!(principals.contains(&entry.principal()));
            assert!(keytab.of_type(entry.enctype).any(|e| e == entry));
            assert!(keytab.of_service(entry.primary()).any(|e| e == entry));
            assert!(entry.key_length() < data.len());
        }
    }
}

/// A reply from a KDC, as `oxkeeper doctor` parses it.
pub mod kdcanswer {
    use oxkeeper::kerberos::kdc::{KdcResponse, read};

    pub fn decode(data: &[u8]) -> bool {
        read(data).is_some()
    }

    pub fn check(data: &[u8]) {
        match read(data) {
            Some(KdcResponse::Error(error)) => {
                assert!(error.code >= 0 && error.enctypes.len() <= 32);
                // Each byte of invalid UTF-8 becomes a three-byte replacement character.
                assert!(error.text.len() <= 3 * data.len());
            }
            Some(KdcResponse::Reply(reply)) => assert_eq!(Some(KdcResponse::Reply(reply)), read(data)),
            None => {}
        }
    }
}

/// DIGEST-MD5. The input is used both as a client's response and as a server's challenge.
pub mod digest {
    use oxkeeper::kerberos::digest_md5::{
        CLIENTS, ClientStep, DigestClient, DigestConfig, DigestCredentials, DigestServer, DigestServerStep,
    };
    use oxkeeper_core::config::Secret;
    use oxkeeper_core::config::jaas::parse_jaas;
    use std::sync::Arc;

    const SECTION: &str =
        "S { org.apache.zookeeper.server.auth.DigestLoginModule required user_bob=\"secret\"; };";

    fn server() -> DigestServer {
        let mut jaas = parse_jaas(SECTION, &|_| None).expect("a section");
        let module = jaas.sections.remove(0).modules.remove(0);
        DigestServer::new(Arc::new(DigestConfig::of_clients(&module, None).expect("users")), [7; 24])
    }

    fn client() -> DigestClient {
        let login = DigestCredentials { user: "bob".into(), password: Secret::new("secret"), names: CLIENTS };
        DigestClient::new(login, [9; 24])
    }

    /// Passes the input to a server as a response, and returns the authenticated user, if any.
    fn authenticated_user(data: &[u8]) -> Option<String> {
        let mut server = server();
        assert!(matches!(server.step(Some(b"")), Ok(DigestServerStep::Challenge(_))));
        match server.step(Some(data)) {
            Ok(DigestServerStep::Done { user, .. }) => Some(user),
            Ok(DigestServerStep::Challenge(_)) => panic!("a second challenge"),
            Err(_) => None,
        }
    }

    /// Passes the input to a client as a challenge, and returns the client's response, if any.
    fn client_response(data: &[u8]) -> Option<Vec<u8>> {
        let mut client = client();
        assert!(matches!(client.step(None), Ok(ClientStep::Send(_))));
        match client.step(Some(data)) {
            Ok(ClientStep::Send(answer)) => Some(answer),
            Ok(ClientStep::Done) => panic!("a login that nobody proved"),
            Err(_) => None,
        }
    }

    pub fn decode(data: &[u8]) -> bool {
        authenticated_user(data).is_some() | client_response(data).is_some()
    }

    pub fn check(data: &[u8]) {
        assert!(authenticated_user(data).is_none_or(|user| user == "bob"));
        if let Some(answer) = client_response(data) {
            assert!(!String::from_utf8_lossy(&answer).contains("secret"));
        }
    }
}

/// A packet of the SASL exchange between two servers.
pub mod authpacket {
    use oxkeeper_core::peer_proto::auth_packet::{AuthPacket, Decoded};

    pub fn decode(data: &[u8]) -> bool {
        matches!(AuthPacket::decode(data), Ok(Decoded::Packet(..)))
    }

    pub fn check(data: &[u8]) {
        let Ok(Decoded::Packet(packet, used)) = AuthPacket::decode(data) else { return };
        assert!(used <= data.len());
        let mut again = Vec::new();
        packet.encode(&mut again);
        // An unknown status is decoded as an error and encoded with a different number, so the bytes may
        // differ from the input.
        assert_eq!(again.len(), used);
        assert_eq!(AuthPacket::decode(&again), Ok(Decoded::Packet(packet, used)));
    }
}
