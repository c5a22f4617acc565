//! A connection whose first bytes are a four-letter word.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite};

use super::{Connection, ConnectionStage};
use crate::net::{CloseReason, FirstBytes, Service};

/// The result of checking the start of a stream for a four-letter word.
pub(super) enum WordDetection {
    /// More bytes are needed, either for the first four or for the word's argument.
    Partial,
    /// The stream starts with a frame length.
    Length,
    /// The stream starts with a four-letter word, which is now being answered.
    Word,
}

impl<S: AsyncRead + AsyncWrite + Unpin, V: Service> Connection<S, V> {
    /// Checks whether the stream starts with a four-letter word. If it does and the word's argument is
    /// complete, starts computing the answer on a blocking thread.
    pub(super) fn detect_word(&mut self, bytes: &[u8]) -> WordDetection {
        let Some((word, rest)) = bytes.split_first_chunk::<4>() else {
            return WordDetection::Partial;
        };
        let FirstBytes::Word(argument) = self.service.first_bytes(*word) else {
            return WordDetection::Length;
        };
        let Some(argument) = rest.get(..argument) else {
            self.expected_frame_len = 4 + argument;
            return WordDetection::Partial;
        };
        let service = Arc::clone(&self.service);
        let client = Arc::clone(self.registration.client());
        let word = *word;
        let argument = argument.to_vec();
        let answer = move || service.answer_word(&client, word, &argument);
        self.stage = ConnectionStage::Word(tokio::task::spawn_blocking(answer));
        WordDetection::Word
    }

    /// Waits for the answer to a four-letter word, then queues it and schedules the close. Returns `Ready`
    /// immediately if no word is being answered.
    pub(super) fn poll_word(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let ConnectionStage::Word(answer) = &mut self.stage {
            // If the blocking task panicked or was canceled, the connection closes with an empty answer.
            let answer = ready!(Pin::new(answer).poll(cx)).unwrap_or_default();
            // A reader such as a pager sends no pings, so only the kernel can keep the answer through a long pause.
            if let Some(direct) = &self.direct_writer {
                direct.lift_unsent_limit();
            }
            self.writer.append(answer.bytes);
            self.stage = ConnectionStage::Closing { reason: CloseReason::Word, _guard: answer.guard };
        }
        Poll::Ready(())
    }
}
