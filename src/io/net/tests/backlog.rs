//! Tests of connections whose output is waiting.

use super::*;
use crate::net::connection::backlog::MAX_INPUT_BYTES;
use crate::net::unread::BacklogSize;
use crate::types::ConnId;

impl TestConnection {
    async fn with_allowance(bytes: usize, pipe: usize) -> (TestConnection, Arc<OutputBudget>) {
        let budget = OutputBudget::new(OutputAllowance { bytes, ceiling: usize::MAX, is_critical: false });
        let service = Echo { output_budget: Some(Arc::clone(&budget)), ..Echo::default() };
        let mut rig = TestConnection::over(service, pipe, None);
        rig.send(&connect_frame(0)).await;
        assert_eq!(rig.reply().await, b"welcome");
        (rig, budget)
    }

    async fn send(&mut self, bytes: &[u8]) {
        self.client_stream.write_all(bytes).await.expect("written");
        self.settle().await;
    }

    async fn settle(&self) {
        for _ in 0..20 {
            self.client().wake();
            tokio::task::yield_now().await;
        }
    }

    /// Returns whether the session and the connection were renewed at the current time, and advances the time.
    async fn take_renewal(&self) -> bool {
        self.settle().await;
        let now_ms = self.service.now_ms.fetch_add(10_000, Relaxed);
        let is_renewed = self.client().renewed_ms.load(Relaxed) == now_ms;
        assert_eq!(self.registry.deadline_ms(&self.registry.all()[0], None) > now_ms, is_renewed);
        is_renewed
    }
}

#[tokio::test]
async fn arriving_bytes_and_processed_requests_renew_but_waiting_and_events_do_not() {
    let mut rig = TestConnection::connected(1000).await;
    rig.send(&frame(b"many").repeat(2)).await;
    assert!(rig.take_renewal().await);
    assert!(!rig.take_renewal().await, "waiting");
    rig.send(&[0]).await;
    assert!(rig.take_renewal().await, "a part of a frame");
    rig.reply().await;
    assert!(rig.take_renewal().await, "the second request");
    rig.reply().await;
    rig.take_renewal().await;
    rig.client().answer(&vec![b'e'; 2 * OUTGOING_HIGH_WATER]);
    rig.client().wake();
    rig.reply().await;
    assert!(!rig.take_renewal().await, "events");
}

#[tokio::test]
async fn a_full_input_buffer_pauses_the_reading_and_loses_nothing() {
    const PIPE: usize = 30_000;
    for (allowance, bound) in [(4 << 20, 2 << 20), (1 << 30, MAX_INPUT_BYTES)] {
        let (mut rig, budget) = TestConnection::with_allowance(allowance, PIPE).await;
        rig.send(&frame(b"many")).await;
        let output = budget.used();
        let frames: Vec<_> = (0..=bound / 10_000).map(|n| frame(&[n as u8; 9996])).collect();
        let requests = frames.concat();
        rig.send(&requests).await;
        assert_eq!(budget.used() - output, bound);
        rig.client_stream.shutdown().await.expect("closed for sending");
        rig.reply().await;
        for request in &frames {
            assert!(rig.reply().await == request[4..]);
        }
        assert_eq!(rig.end().await.1, CloseReason::PeerClosed.to_string());
        assert_eq!(budget.used(), 0);
    }
}

#[tokio::test]
async fn waiting_for_a_turn_renews_nothing_and_one_turn_serves_what_the_socket_accepts() {
    let (mut rig, budget) = TestConnection::with_allowance(1 << 20, 1 << 20).await;
    let crowd = budget.open_account(ConnId(0), &Arc::default());
    let exhausting = BacklogSize { replies: 2 << 20, ..BacklogSize::default() };
    crowd.charge(exhausting, true);
    rig.send(&frame(&[b'x'; 5000]).repeat(20)).await;
    assert!(rig.take_renewal().await);
    budget.check();
    assert!(!rig.take_renewal().await);
    crowd.charge(BacklogSize::default(), true);
    budget.check();
    crowd.charge(exhausting, true);
    for _ in 0..20 {
        assert_eq!(rig.reply().await.len(), 5000);
    }
    assert!(rig.take_renewal().await);
    rig.send(&frame(&[b'x'; 5000])).await;
    let reply = std::pin::pin!(rig.reply()).poll(&mut Context::from_waker(Waker::noop()));
    assert!(reply.is_pending(), "the turn has ended");
}

#[tokio::test]
async fn output_of_any_size_keeps_its_order_behind_a_full_socket() {
    let mut rig = TestConnection::connected(1000).await;
    let events: Vec<_> = (0..60usize).map(|n| vec![n as u8; n * n * 613 % 40_000]).collect();
    let mut expected = events.iter();
    for pair in events.chunks(2) {
        for event in pair {
            rig.client().answer(event);
            rig.settle().await;
        }
        assert!(Some(&rig.reply().await) == expected.next());
    }
    for event in expected {
        assert!(rig.reply().await == *event);
    }
}

#[tokio::test]
async fn reading_renews_within_a_long_reply_and_while_the_input_buffer_is_full() {
    for (request, input) in [(b"long", 0), (b"many", 1500)] {
        let (mut rig, _) = TestConnection::with_allowance(0, 1000).await;
        rig.send(&frame(request)).await;
        rig.send(&vec![0; input]).await;
        assert!(rig.take_renewal().await);
        assert!(!rig.take_renewal().await);
        rig.client_stream.read_exact(&mut [0; 100]).await.expect("a part of the reply");
        assert!(rig.take_renewal().await);
    }
}
