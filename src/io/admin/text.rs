//! A string buffer with a size limit, used to build the responses to four-letter words.

use std::fmt;
use std::ops::ControlFlow;

/// A response that is being built. Once a part does not fit, that part and all later ones are dropped.
#[derive(Debug)]
pub(crate) struct BoundedText {
    text: String,
    limit: usize,
    truncated: bool,
}

impl BoundedText {
    /// Creates an empty buffer that holds at most `limit` bytes.
    pub(crate) fn new(limit: usize) -> Self {
        Self { text: String::new(), limit, truncated: false }
    }

    /// Appends `part` if all of it fits. Otherwise returns `Break`, as does every later call, so that the
    /// response has no gaps.
    pub(crate) fn append(&mut self, part: fmt::Arguments<'_>) -> ControlFlow<()> {
        if self.truncated {
            return ControlFlow::Break(());
        }
        let before = self.text.len();
        // Writing to a `String` cannot fail.
        let _ = fmt::Write::write_fmt(&mut self.text, part);
        if self.text.len() > self.limit {
            self.text.truncate(before);
            self.truncated = true;
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }

    /// Returns the text. If anything was dropped, a final line says so; that line may exceed the limit.
    pub(crate) fn finish(mut self) -> String {
        if self.truncated {
            let note = format!("(truncated: the response is longer than {} bytes)\n", self.limit);
            self.text.push_str(&note);
        }
        self.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_appended_after_the_limit_is_reached() {
        let mut text = BoundedText::new(10);
        assert!(text.append(format_args!("12345\n")).is_continue());
        assert!(text.append(format_args!("67890\n")).is_break());
        assert!(text.append(format_args!("x\n")).is_break());
        let note = "(truncated: the response is longer than 10 bytes)\n";
        assert_eq!(text.finish(), format!("12345\n{note}"));
    }
}
