//! Tests of client connections, using in-memory streams and an echo service.

mod backlog;
mod direct;
mod echo;

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};

use super::*;
use crate::limits::{
    CLOSED_APART_MS, CLOSED_AT_ONCE, OUTGOING_CHUNK_BYTES, OUTGOING_HARD, OUTGOING_HIGH_WATER,
};
use crate::proto::ConnectRequest;
use crate::types::Instant;
use crate::types::capacity::OutputAllowance;
use echo::{Echo, EchoClient};

const MAX_FRAME: usize = 1 << 20;

/// A running connection, together with the client's end of its stream.
struct TestConnection {
    service: Arc<Echo>,
    registry: Arc<Registry<EchoClient>>,
    client_stream: DuplexStream,
    task: tokio::task::JoinHandle<()>,
}

fn peer() -> ClientEndpoint {
    ClientEndpoint { ip: [10, 0, 0, 1].into(), port: 4000, secure: false }
}

impl TestConnection {
    fn over(service: Echo, pipe: usize, large: Option<LargeBudget>) -> TestConnection {
        let service = Arc::new(service);
        let registry = Registry::new(Some(2), None, 1000);
        let (near, far) = duplex(pipe);
        let open = |id, waker: &_| service.open(id, peer(), waker);
        let registration = registry.admit(peer(), Instant(1), open).expect("room");
        let limits = Arc::new(ConnectionLimits { max_frame: MAX_FRAME, large: large.map(Arc::new) });
        let task = tokio::spawn(Connection::new(near, Arc::clone(&service), registration, limits));
        TestConnection { service, registry, client_stream: far, task }
    }

    async fn connected(pipe: usize) -> TestConnection {
        let mut rig = TestConnection::over(Echo::default(), pipe, None);
        rig.client_stream.write_all(&connect_frame(0)).await.expect("written");
        assert_eq!(rig.reply().await, b"welcome");
        rig
    }

    fn client(&self) -> Arc<EchoClient> {
        Arc::clone(&self.registry.all().first().expect("one connection").client)
    }

    async fn reply(&mut self) -> Vec<u8> {
        let length = self.client_stream.read_u32().await.expect("a length");
        let mut body = vec![0; length as usize];
        self.client_stream.read_exact(&mut body).await.expect("a body");
        body
    }

    /// Reads until the connection closes. Returns the remaining bytes and the close reason.
    async fn end(mut self) -> (Vec<u8>, String) {
        let mut rest = Vec::new();
        let _ = self.client_stream.read_to_end(&mut rest).await;
        self.task.await.expect("no panic");
        assert!(self.registry.is_empty());
        let closed = self.service.closed.lock();
        assert_eq!(closed.len(), 1, "Service::closed must be called exactly once: {closed:?}");
        (rest, closed[0].clone())
    }
}

fn frame(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes()[..], body].concat()
}

fn connect_frame(session_id: i64) -> Vec<u8> {
    let mut out = Vec::new();
    let password = vec![0; 16];
    let zxid = 0;
    ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: zxid,
        timeout: 1000,
        session_id,
        password,
        read_only: None,
    }
    .encode(&mut out);
    out
}

#[tokio::test]
async fn frames_are_parsed_however_the_bytes_are_split() {
    let mut stream = connect_frame(0);
    let bodies: Vec<Vec<u8>> = (0..40usize).map(|i| vec![b'a' + i as u8 % 20; i * 7]).collect();
    bodies.iter().for_each(|b| stream.extend(frame(b)));
    for cut in [1, 3, 4, 5, 17, 1000, stream.len()] {
        let mut rig = TestConnection::over(Echo::default(), 1 << 20, None);
        for piece in stream.chunks(cut) {
            rig.client_stream.write_all(piece).await.expect("written");
            tokio::task::yield_now().await;
        }
        assert_eq!(rig.reply().await, b"welcome");
        for body in &bodies {
            assert_eq!(&rig.reply().await, body);
        }
    }
}

#[tokio::test]
async fn a_deferred_frame_is_offered_again_before_later_frames() {
    let mut rig = TestConnection::connected(10_000).await;
    rig.client_stream.write_all(&[frame(b"late"), frame(b"two")].concat()).await.expect("written");
    assert_eq!(rig.reply().await, b"late");
    assert_eq!(rig.reply().await, b"two");
    assert_eq!(rig.service.offers.load(Relaxed), 3);
}

#[tokio::test]
async fn a_postponed_frame_ends_the_turn_and_its_client_is_not_idle() {
    let service = Arc::new(Echo::default());
    let registry = Registry::new(None, None, 1000);
    let (near, mut far) = duplex(1000);
    let registration =
        registry.admit(peer(), Instant(1), |id, waker| service.open(id, peer(), waker)).expect("room");
    let limits = Arc::new(ConnectionLimits { max_frame: MAX_FRAME, large: None });
    let mut connection = Connection::new(near, Arc::clone(&service), registration, limits);
    far.write_all(&[connect_frame(0), frame(b"late")].concat()).await.expect("written");
    for (turn, ms) in [(1, 10), (2, 5000)] {
        service.now_ms.store(ms, Relaxed);
        assert!(Pin::new(&mut connection).poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert_eq!(service.offers.load(Relaxed), turn);
        registry.sweep(&*service, Instant::from_millis(ms), false);
    }
    assert!(Pin::new(&mut connection).poll(&mut Context::from_waker(Waker::noop())).is_pending());
    assert!(service.closed.lock().is_empty());
}

#[tokio::test]
async fn a_slow_reader_buffers_only_one_chunk_of_a_long_reply() {
    let mut rig = TestConnection::connected(10_000).await;
    rig.client_stream.write_all(&[frame(b"long"), frame(b"two")].concat()).await.expect("written");
    let client = rig.client();
    for _ in 0..100 {
        client.wake();
        tokio::task::yield_now().await;
    }
    assert_eq!(client.rest.lock().len(), (300 << 10) + 4 - OUTGOING_CHUNK_BYTES);
    assert_eq!(rig.reply().await.len(), 300 << 10);
    assert_eq!(rig.reply().await, b"two");
}

#[tokio::test]
async fn a_large_frame_arrives_in_pieces_between_small_ones() {
    let mut rig = TestConnection::connected(10_000).await;
    let large = vec![b'x'; MAX_FRAME];
    let stream = [frame(b"one"), frame(&large), frame(b"two")].concat();
    let (mut reader, mut writer) = tokio::io::split(rig.client_stream);
    let writing = tokio::spawn(async move { writer.write_all(&stream).await.map(|()| writer) });
    for expected in [&b"one"[..], &large, b"two"] {
        assert_eq!(reader.read_u32().await.expect("length") as usize, expected.len());
        let mut body = vec![0; expected.len()];
        reader.read_exact(&mut body).await.expect("body");
        assert!(body == expected);
    }
    rig.client_stream = reader.unsplit(writing.await.expect("no panic").expect("written"));
    drop(rig.client_stream);
    rig.task.await.expect("no panic");
}

#[tokio::test]
async fn requests_from_one_read_are_submitted_as_one_batch() {
    let mut rig = TestConnection::connected(1 << 20).await;
    rig.client_stream
        .write_all(&[frame(b"core1"), frame(b"echo"), frame(b"core2")].concat())
        .await
        .expect("written");
    assert_eq!(rig.reply().await, b"echo");
    assert_eq!(*rig.service.submitted.lock(), [[b"core1".to_vec(), b"core2".to_vec()]]);
    rig.client().answer(b"later");
    rig.client().wake();
    assert_eq!(rig.reply().await, b"later");
}

#[tokio::test]
async fn frames_wait_during_a_hold_and_resume_in_order() {
    let mut rig = TestConnection::over(Echo::default(), 1 << 20, None);
    rig.client_stream
        .write_all(&[connect_frame(7), frame(b"first"), frame(b"second")].concat())
        .await
        .expect("written");
    assert_eq!(rig.reply().await, b"welcome");
    rig.client_stream.write_all(&[frame(b"third"), vec![0, 0]].concat()).await.expect("written");
    let silence = tokio::time::timeout(Duration::from_millis(20), rig.client_stream.read_u8()).await;
    assert!(silence.is_err(), "held");
    rig.client().held.store(false, Relaxed);
    rig.client().wake();
    rig.client_stream.write_all(&[0, 1, b'z']).await.expect("written");
    for body in [&b"first"[..], b"second", b"third", b"z"] {
        assert_eq!(rig.reply().await, body);
    }
}

#[tokio::test]
async fn an_incomplete_frame_waits_during_a_hold() {
    let mut rig = TestConnection::connected(10_000).await;
    let first = frame(&b"hold".repeat(25));
    let second = frame(b"hold");
    let third = frame(&[b'x'; 1000]);
    rig.client_stream.write_all(&first[..10]).await.expect("written");
    tokio::task::yield_now().await;
    rig.client_stream.write_all(&[&first[10..], &second[..2]].concat()).await.expect("written");
    assert_eq!(rig.reply().await, first[4..]);
    // The hold has kept the connection from seeing the second frame's length. It therefore buffers the start
    // of the third frame too, which is incomplete when the second hold begins.
    rig.client().held.store(false, Relaxed);
    rig.client().wake();
    rig.client_stream.write_all(&[&second[2..], &third[..500]].concat()).await.expect("written");
    assert_eq!(rig.reply().await, b"hold");
    rig.client().held.store(false, Relaxed);
    rig.client().wake();
    rig.client_stream.write_all(&third[500..]).await.expect("written");
    assert_eq!(rig.reply().await, third[4..]);
}

#[tokio::test]
async fn lengths_outside_the_limit_close_without_a_reply() {
    for length in [MAX_FRAME as i32 + 1, i32::MAX, -1, i32::from_be_bytes(*b"GET ")] {
        let mut rig = TestConnection::connected(1000).await;
        rig.client_stream.write_all(&length.to_be_bytes()).await.expect("written");
        let (rest, why) = rig.end().await;
        assert!(rest.is_empty() && why.contains(&format!(" {length} ")), "{why}");
        assert_eq!(why.contains("larger than jute.maxbuffer"), length > 0, "{why}");
    }
}

#[tokio::test]
async fn garbage_as_a_connect_request_closes() {
    let mut rig = TestConnection::over(Echo::default(), 1000, None);
    rig.client_stream.write_all(&frame(b"short")).await.expect("written");
    assert!(rig.end().await.1.starts_with("request rejected"));
}

#[tokio::test]
async fn a_refused_request_closes_after_the_replies_before_it() {
    let mut rig = TestConnection::connected(1000).await;
    rig.client_stream
        .write_all(&[frame(b"fine"), frame(b"junk"), frame(b"never")].concat())
        .await
        .expect("written");
    assert_eq!(rig.end().await, (frame(b"fine"), "junk".to_owned()));
}

#[tokio::test]
async fn the_last_reply_is_sent_before_the_end() {
    let rig = TestConnection::connected(10).await; // The pipe's buffer is smaller than the reply.
    let writing = [frame(b"bye! and thanks"), frame(b"too late")].concat();
    let (mut reader, mut writer) = tokio::io::split(rig.client_stream);
    let writing = tokio::spawn(async move { writer.write_all(&writing).await });
    let mut all = Vec::new();
    reader.read_to_end(&mut all).await.expect("an end");
    assert_eq!(all, frame(b"bye! and thanks"));
    let _ = writing.await;
    rig.task.await.expect("no panic");
    assert_eq!(rig.service.closed.lock()[..], [CloseReason::Answered.to_string()]);
}

#[tokio::test]
async fn a_word_is_answered_and_the_connection_closed() {
    for (sent, answer) in [(&b"ruok\n"[..], &b"ruok"[..]), (b"stmk12345678", b"stmk12345678")] {
        for cut in [1, 2, 20] {
            let mut rig = TestConnection::over(Echo::default(), 100, None);
            rig.service.not_serving.store(true, Relaxed);
            for piece in sent.chunks(cut) {
                let _ = rig.client_stream.write_all(piece).await;
                tokio::task::yield_now().await;
            }
            assert_eq!(rig.end().await, (answer.to_vec(), CloseReason::Word.to_string()));
        }
    }
}

#[tokio::test]
async fn bytes_after_a_split_word_are_discarded() {
    let mut rig = TestConnection::over(Echo::default(), 100, None);
    rig.client_stream.write_all(b"ru").await.expect("written");
    tokio::task::yield_now().await;
    rig.client_stream.write_all(&[b"ok".to_vec(), frame(b"core")].concat()).await.expect("written");
    let service = Arc::clone(&rig.service);
    assert_eq!(rig.end().await, (b"ruok".to_vec(), CloseReason::Word.to_string()));
    assert!(service.submitted.lock().is_empty());
}

#[tokio::test]
async fn a_word_after_the_connect_request_is_a_length() {
    let mut rig = TestConnection::connected(100).await;
    rig.client_stream.write_all(b"ruok").await.expect("written");
    assert!(rig.end().await.1.contains("larger than jute.maxbuffer"));
}

#[tokio::test]
async fn a_server_that_does_not_serve_closes_at_the_length_of_the_connect_request() {
    let mut rig = TestConnection::over(Echo::default(), 100, None);
    rig.service.not_serving.store(true, Relaxed);
    rig.client_stream.write_all(&connect_frame(0)[..4]).await.expect("written");
    assert_eq!(rig.end().await, (Vec::new(), CloseReason::NotServing.to_string()));
}

#[tokio::test]
async fn the_requests_of_a_client_that_does_not_read_wait() {
    let mut rig = TestConnection::connected(1000).await;
    let many: Vec<u8> = std::iter::repeat_n(frame(b"many"), 100).flatten().collect();
    rig.client_stream.write_all(&many).await.expect("written");
    tokio::time::sleep(Duration::from_millis(5)).await;
    let held = rig.service.largest_outgoing.load(Relaxed);
    assert!(held < OUTGOING_HIGH_WATER + (301 << 10), "{held} bytes for one client");
    for _ in 0..100 {
        assert_eq!(rig.reply().await.len(), 300 << 10);
    }
}

#[tokio::test]
async fn frames_paused_by_large_replies_resume_when_the_replies_are_sent() {
    let mut rig = TestConnection::connected(64 << 20).await; // The pipe can buffer all replies at once.
    let many: Vec<u8> = std::iter::repeat_n(frame(b"many"), 50).flatten().collect();
    rig.client_stream.write_all(&[many, frame(b"last")].concat()).await.expect("written");
    for _ in 0..50 {
        assert_eq!(rig.reply().await.len(), 300 << 10);
    }
    assert_eq!(rig.reply().await, b"last");
}

#[tokio::test]
async fn a_client_that_never_reads_its_events_is_closed() {
    let rig = TestConnection::connected(1000).await;
    rig.client().outgoing.lock().resize(OUTGOING_HARD + 2000, 0);
    rig.client().wake();
    assert!(rig.end().await.1.starts_with("the client is not reading"));
}

#[tokio::test]
async fn over_the_output_budget_a_stopped_client_is_closed_and_a_slow_one_is_not() {
    let budget = OutputBudget::new(OutputAllowance { bytes: 64 << 10, ceiling: 1 << 20, is_critical: false });
    let service = || Echo { output_budget: Some(Arc::clone(&budget)), ..Echo::default() };
    let [mut stopped, mut slow] = [(); 2].map(|()| TestConnection::over(service(), 1000, None));
    for rig in [&mut stopped, &mut slow] {
        rig.client_stream.write_all(&[connect_frame(0), frame(b"many")].concat()).await.expect("written");
        assert_eq!(rig.reply().await, b"welcome");
    }
    assert_eq!(slow.client_stream.read_u32().await.expect("a length"), 300 << 10);
    for _ in 0..300 {
        slow.client_stream.read_exact(&mut [0; 1024]).await.expect("still connected");
        budget.check();
    }
    assert!(stopped.client_stream.write_all(b"more").await.is_err());
    assert!(stopped.end().await.1.contains("not reading fast enough"));
    assert_eq!(budget.used(), 0, "both backlogs are released");
}

#[tokio::test]
async fn a_large_request_beyond_the_budget_closes_at_its_length() {
    let mut rig = TestConnection::over(Echo::default(), 1000, Some(LargeBudget::new(100, 500)));
    rig.client_stream.write_all(&connect_frame(0)).await.expect("written");
    assert_eq!(rig.reply().await, b"welcome");
    rig.client_stream.write_all(&frame(&[b'x'; 100])).await.expect("written");
    assert_eq!(rig.reply().await.len(), 100);
    rig.client_stream.write_all(&501u32.to_be_bytes()).await.expect("written");
    let service = Arc::clone(&rig.service);
    assert!(rig.end().await.1.contains("largeRequestMaxBytes is "));
    assert_eq!(service.events.lock()[..], [NetEvent::LargeRejected]);
}

#[tokio::test]
async fn a_killed_connection_sends_what_was_outgoing_and_ends() {
    let rig = TestConnection::connected(1000).await;
    rig.client().answer(b"last event");
    rig.registry.kill_all(KillReason::Shutdown);
    assert_eq!(rig.end().await, (frame(b"last event"), CloseReason::Shutdown.to_string()));
}

#[test]
fn kill_all_kills_every_existing_connection_but_no_later_one() {
    let service = Echo::default();
    let registry = Registry::new(None, None, 1000);
    let admit =
        || registry.admit(peer(), Instant(1), |id, waker| service.open(id, peer(), waker)).expect("room");
    let crowd: Vec<_> = (0..=crate::limits::KILLED_BY_CALLER).map(|_| admit()).collect();
    registry.kill_all(KillReason::NotServing);
    let later = admit();
    let all_killed =
        || crowd.iter().all(|registration| registration.waker().killed() == Some(KillReason::NotServing));
    (0..10_000).take_while(|_| !all_killed()).for_each(|_| std::thread::sleep(Duration::from_millis(1)));
    assert!(all_killed() && later.waker().killed().is_none());
}

#[tokio::test]
async fn a_dropped_task_releases_its_registration() {
    let rig = TestConnection::connected(1000).await;
    rig.task.abort();
    let _ = rig.task.await;
    assert!(rig.registry.is_empty());
    assert_eq!(rig.service.closed.lock().len(), 1);
}

#[tokio::test]
async fn silence_ends_a_connection_and_traffic_or_work_keep_it() {
    let mut rig = TestConnection::connected(1000).await;
    let sweep = |rig: &TestConnection, ms| {
        rig.service.now_ms.store(ms, Relaxed);
        rig.registry.sweep(&*rig.service, Instant::from_millis(ms), false)
    };
    assert_eq!(sweep(&rig, 10), 1000);
    rig.service.now_ms.store(900, Relaxed);
    rig.client_stream.write_all(&frame(b"echo")).await.expect("written");
    rig.reply().await;
    assert_eq!(sweep(&rig, 1999), 2000, "rounded up to a multiple of the limit");
    rig.client().busy.store(true, Relaxed);
    sweep(&rig, 2000);
    rig.client().busy.store(false, Relaxed);
    rig.client().timeout_ms.store(30_000, Relaxed);
    sweep(&rig, 4000);
    assert_eq!(
        rig.registry.sweep(&*rig.service, Instant::from_millis(33_000), true),
        34_000,
        "the timeout restarts after a pause of the server"
    );
    assert_eq!(rig.registry.len(), 1);
    sweep(&rig, 64_000);
    let service = Arc::clone(&rig.service);
    assert_eq!(rig.end().await.1, CloseReason::Idle.to_string());
    assert_eq!(service.events.lock()[..], [NetEvent::Expired]);
}

#[tokio::test]
async fn connections_that_time_out_together_are_closed_in_batches() {
    let rig = TestConnection::connected(1000).await;
    let open = |_, _: &_| Arc::new(EchoClient::default());
    let registry = Registry::<EchoClient>::new(None, None, 1000);
    let crowd: Vec<_> = (0..20)
        .map(|_| registry.admit(peer(), Instant(1), open).map_err(|full| full.to_string()).expect("a place"))
        .collect();
    let killed = || crowd.iter().filter(|registration| registration.waker().killed().is_some()).count();
    let sweep = |ms| registry.sweep(&*rig.service, Instant::from_millis(ms), false);
    assert_eq!((sweep(1999), killed()), (2000, 0));
    assert_eq!((sweep(2000), killed()), (2000 + CLOSED_APART_MS, CLOSED_AT_ONCE));
    assert_eq!((sweep(2001), killed()), (2001 + CLOSED_APART_MS, 2 * CLOSED_AT_ONCE));
    assert_eq!(
        (sweep(5000), killed()),
        (5000 + CLOSED_APART_MS, 3 * CLOSED_AT_ONCE + 3),
        "the batch grows with the delay"
    );
    for ms in 5001..5010 {
        sweep(ms);
    }
    assert_eq!(killed(), 20);
}

#[test]
fn per_address_and_total_limits_are_enforced() {
    let registry = Registry::<EchoClient>::new(Some(2), Some(3), 1000);
    let open = |_, _: &_| Arc::new(EchoClient::default());
    let from = |n: u8| ClientEndpoint { ip: [10, 0, 0, n].into(), ..peer() };
    let one = registry.admit(from(1), Instant(1), open).ok();
    let two = registry.admit(from(1), Instant(1), open).ok();
    assert!(one.is_some() && two.is_some());
    assert_eq!(registry.admit(from(1), Instant(1), open).err(), Some(ConnectionLimitReached::PerAddress(2)));
    let three = registry.admit(from(2), Instant(1), open).ok();
    assert_eq!(registry.admit(from(3), Instant(1), open).err(), Some(ConnectionLimitReached::Total(3)));
    drop((two, three));
    assert!(registry.admit(from(1), Instant(1), open).is_ok());
    assert_eq!(registry.len(), 1);
}

#[tokio::test]
async fn an_idle_connection_owns_no_buffer() {
    let mut rig = TestConnection::connected(1 << 20).await;
    for _ in 0..10 {
        rig.client_stream.write_all(&frame(&[b'y'; 100_000])).await.expect("written");
        assert_eq!(rig.reply().await.len(), 100_000);
    }
    assert_eq!(rig.client().outgoing.lock().capacity(), 0);
    assert!(size_of::<Connection<tokio::net::TcpStream, Echo>>() <= 320);
    // With no new input, the task is still pending.
    let mut context = Context::from_waker(Waker::noop());
    assert!(matches!(Pin::new(&mut rig.task).poll(&mut context), Poll::Pending));
}
