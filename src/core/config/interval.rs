//! Time intervals in the syntax of `autopurge.purgeInterval`.

use std::time::Duration;

const HOUR_MS: u64 = 3_600_000;

/// Parses a whole number with an optional unit: `ms`, `s`, `m`, `h` or `d`, in lower or upper case. A number
/// without a unit means hours. A negative interval is returned as zero, because both mean "off".
pub(super) fn parse(text: &str) -> Option<Duration> {
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit_ms = match &text[number.len()..] {
        "ms" | "MS" => 1,
        "s" | "S" => 1000,
        "m" | "M" => 60_000,
        "h" | "H" | "" => HOUR_MS,
        "d" | "D" => 24 * HOUR_MS,
        _ => return None,
    };
    let count: i32 = number.parse().ok()?;
    Some(Duration::from_millis(u64::try_from(count).unwrap_or(0) * unit_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_optional_and_default_to_hours() {
        for (text, millis) in [
            ("2", 7_200_000),
            ("+2H", 7_200_000),
            ("250ms", 250),
            ("250MS", 250),
            ("30s", 30_000),
            ("10M", 600_000),
            ("30d", 2_592_000_000),
            ("0s", 0),
            ("-1m", 0),
        ] {
            assert_eq!(parse(text), Some(Duration::from_millis(millis)), "{text}");
        }
        for text in ["", "h", "1.5h", "1 h", "1w", "5min", "5Ms", "1h30m", "0x10", "2147483648s"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
