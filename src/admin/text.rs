//! A string buffer with a size limit, used to build the responses to four-letter words.

use std::fmt;
use std::ops::ControlFlow;

/// A response that is being built. Once a part does not fit, that part and all later ones are dropped.
#[derive(Debug)]
pub struct Text {
    text: String,
    limit: usize,
    cut: bool,
}

impl Text {
    /// Creates an empty buffer that holds at most `limit` bytes.
    pub fn new(limit: usize) -> Self {
        Self { text: String::new(), limit, cut: false }
    }

    /// Appends `part` if all of it fits. Otherwise returns `Break`, as does every later call, so that the
    /// response has no gaps.
    pub fn put(&mut self, part: fmt::Arguments<'_>) -> ControlFlow<()> {
        if self.cut {
            return ControlFlow::Break(());
        }
        let before = self.text.len();
        // Writing to a `String` cannot fail.
        let _ = fmt::Write::write_fmt(&mut self.text, part);
        if self.text.len() > self.limit {
            self.text.truncate(before);
            self.cut = true;
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }

    /// Returns the text. If anything was dropped, a final line says so; that line may exceed the limit.
    pub fn finish(mut self) -> String {
        if self.cut {
            let note = format!("(cut here: the answer is longer than {} bytes)\n", self.limit);
            self.text.push_str(&note);
        }
        self.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_cut_at_its_bound_once() {
        let mut text = Text::new(10);
        assert!(text.put(format_args!("12345\n")).is_continue());
        assert!(text.put(format_args!("67890\n")).is_break());
        assert!(text.put(format_args!("x\n")).is_break());
        let note = "(cut here: the answer is longer than 10 bytes)\n";
        assert_eq!(text.finish(), format!("12345\n{note}"));
    }
}
