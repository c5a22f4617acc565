//! An echo service for the connection tests.

use super::super::*;
use crate::auth::sasl::AuthRefusal;
use crate::auth::{TlsOffer, TlsPeer};
use crate::limits::OUTGOING_CHUNK_BYTES;
use crate::proto::ConnectRequest;
use crate::tls::X509Identity;
use crate::types::{ConnId, Instant, Now};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// Echoes each frame, except those whose body starts with one of these keywords:
///
/// * `core` is submitted as part of a batch, and is answered only if the test does so.
/// * `late` is deferred twice and accepted on the third offer.
/// * `long` is answered with 300 KiB, in chunks.
/// * `many` is answered with 300 KiB at once.
/// * `hold` holds the connection after the reply.
/// * `junk` closes the connection without a reply.
/// * `bye!` closes the connection after the reply.
#[derive(Default)]
pub(crate) struct Echo {
    pub not_serving: AtomicBool,
    pub now_ms: AtomicU64,
    pub submitted: Mutex<Vec<Vec<Vec<u8>>>>,
    pub closed: Mutex<Vec<String>>,
    pub events: Mutex<Vec<NetEvent>>,
    pub largest_outgoing: AtomicUsize,
    pub offers: AtomicUsize,
    pub output_budget: Option<Arc<OutputBudget>>,
}

#[derive(Default)]
pub(crate) struct EchoClient {
    pub outgoing: Mutex<Vec<u8>>,
    /// The part of a long reply that has not been taken yet.
    pub rest: Mutex<Vec<u8>>,
    pub close_after: AtomicBool,
    pub held: AtomicBool,
    pub busy: AtomicBool,
    /// The time at which the session was last renewed.
    pub renewed_ms: AtomicU64,
    pub timeout_ms: AtomicU64,
    pub waker: Mutex<Option<Arc<TaskWaker>>>,
}

impl EchoClient {
    pub(crate) fn answer(&self, body: &[u8]) {
        let mut out = self.outgoing.lock();
        out.extend_from_slice(&(body.len() as u32).to_be_bytes());
        out.extend_from_slice(body);
    }

    pub(crate) fn wake(&self) {
        self.waker.lock().as_ref().expect("opened").wake();
    }
}

impl Service for Echo {
    type Client = EchoClient;
    type Batch = Vec<Vec<u8>>;

    fn now(&self) -> Now {
        Now { mono: Instant::from_millis(self.now_ms.load(Relaxed)), wall_ms: 0 }
    }
    fn open(&self, _: ConnId, _: ClientEndpoint, waker: &Arc<TaskWaker>) -> Arc<EchoClient> {
        let client = EchoClient::default();
        *client.waker.lock() = Some(Arc::clone(waker));
        Arc::new(client)
    }
    fn tls_established(&self, _: &Arc<EchoClient>, _: Option<&X509Identity>, _: TlsPeer) {}
    fn tls_refused(&self, _: ClientEndpoint, _: &AuthRefusal, _: Option<&TlsOffer>) {}
    fn first_bytes(&self, bytes: [u8; 4]) -> FirstBytes {
        match &bytes {
            b"ruok" => FirstBytes::Word(0),
            b"stmk" => FirstBytes::Word(8),
            _ => FirstBytes::Length,
        }
    }
    fn answer_word(&self, _: &Arc<EchoClient>, word: [u8; 4], argument: &[u8]) -> WordAnswer {
        WordAnswer { bytes: [&word[..], argument].concat(), guard: None }
    }
    fn is_serving(&self) -> bool {
        !self.not_serving.load(Relaxed)
    }
    fn connect(&self, client: &Arc<EchoClient>, body: &[u8], _: Now, _: &mut Self::Batch) -> FrameOutcome {
        let Ok(request) = ConnectRequest::decode(body) else {
            return FrameOutcome::Close(CloseReason::Rejected("no connect request"));
        };
        client.held.store(request.session_id == 7, Relaxed);
        client.answer(b"welcome");
        FrameOutcome::Accepted
    }
    fn request(
        &self,
        client: &Arc<EchoClient>,
        body: &[u8],
        now: Now,
        batch: &mut Self::Batch,
    ) -> FrameOutcome {
        self.keep_session(client, now);
        match body.get(..4) {
            Some(b"core") => batch.push(body.to_vec()),
            Some(b"many") => client.answer(&vec![b'm'; 300 << 10]),
            Some(b"late") if self.offers.fetch_add(1, Relaxed) < 2 => return FrameOutcome::Deferred,
            Some(b"long") => {
                client.answer(&vec![b'l'; 300 << 10]);
                let mut rest = client.rest.lock();
                std::mem::swap(&mut *client.outgoing.lock(), &mut *rest);
            }
            Some(b"hold") => {
                client.answer(body);
                client.held.store(true, Relaxed);
            }
            Some(b"junk") => return FrameOutcome::Close(CloseReason::Ended("junk")),
            Some(b"bye!") => {
                client.answer(body);
                client.close_after.store(true, Relaxed);
            }
            _ => client.answer(body),
        }
        self.largest_outgoing.fetch_max(client.outgoing.lock().len(), Relaxed);
        FrameOutcome::Accepted
    }
    fn submit(&self, batch: Self::Batch) {
        if !batch.is_empty() {
            self.submitted.lock().push(batch);
        }
    }
    fn flow(&self, client: &EchoClient) -> Flow {
        if client.held.load(Relaxed) { Flow::Hold } else { Flow::Read }
    }
    fn outgoing_len(&self, client: &EchoClient) -> usize {
        let rest = client.rest.lock().len();
        rest + client.outgoing.lock().len()
    }
    fn keep_session(&self, client: &EchoClient, now: Now) {
        client.renewed_ms.store(now.mono.millis(), Relaxed);
    }
    fn expected_reply(&self, _: &EchoClient, body: &[u8]) -> usize {
        body.len()
    }
    fn output_budget(&self) -> Option<&Arc<OutputBudget>> {
        self.output_budget.as_ref()
    }

    fn lend_buffer(&self, client: &EchoClient, buffer: &mut Vec<u8>) {
        let mut out = client.outgoing.lock();
        if out.is_empty() {
            std::mem::swap(&mut *out, buffer);
        }
    }
    fn take_outgoing(&self, client: &Arc<EchoClient>, into: &mut Vec<u8>) -> OutputStatus {
        let mut rest = client.rest.lock();
        if !rest.is_empty() {
            let batch = rest.len().min(OUTGOING_CHUNK_BYTES);
            into.extend(rest.drain(..batch));
            return OutputStatus { close_after: false, withheld: false, has_more_chunks: true };
        }
        std::mem::swap(&mut *client.outgoing.lock(), into);
        OutputStatus {
            close_after: client.close_after.load(Relaxed),
            withheld: false,
            has_more_chunks: false,
        }
    }
    fn session_timeout(&self, client: &EchoClient) -> Option<Duration> {
        match client.timeout_ms.load(Relaxed) {
            0 => None,
            ms => Some(Duration::from_millis(ms)),
        }
    }
    fn is_busy(&self, client: &EchoClient) -> bool {
        client.busy.load(Relaxed)
    }
    fn closed(&self, _: &Arc<EchoClient>, why: &CloseReason) {
        self.closed.lock().push(why.to_string());
    }
    fn count(&self, event: NetEvent) {
        self.events.lock().push(event);
    }
}
