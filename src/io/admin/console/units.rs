//! Formats counts, sizes, durations and timestamps for display in the console.

use crate::types::java::java_iso8601;

/// Formats a count with thousands separators, such as `1,500`.
pub(crate) fn count(n: u64) -> String {
    let digits = n.to_string();
    let mut out = String::new();
    for (at, digit) in digits.char_indices() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Formats a size in decimal units, such as `1.1 MB`.
pub fn bytes(n: u64) -> String {
    if n < 1000 {
        return format!("{n} B");
    }
    let mut value = n as f64 / 1000.0;
    for unit in ["kB", "MB", "GB"] {
        // From 999.95 on, the value would be rounded to `1000.0`, so the next unit is used instead.
        if value < 999.95 {
            return format!("{value:.1} {unit}");
        }
        value /= 1000.0;
    }
    format!("{value:.1} TB")
}

/// Formats a number with about three significant digits and without trailing zeros.
pub fn decimal(value: f64) -> String {
    let text = match value {
        100.0.. => return count(value.round() as u64),
        10.0.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    };
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Formats a duration with its two largest units, such as `2 h 1 min`. Fractions of a second are dropped.
pub fn span(ms: i64) -> String {
    let seconds = ms / 1000;
    match (seconds / 86_400, seconds / 3600 % 24, seconds / 60 % 60) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, minutes) => format!("{minutes} min {} s", seconds % 60),
        (0, hours, minutes) => format!("{hours} h {minutes} min"),
        (days, hours, _) => format!("{days} d {hours} h"),
    }
}

/// Formats a duration that is usually short, such as `250 ms` or `10.4 s`. A negative duration is shown as
/// zero.
pub(crate) fn short_span(ms: i64) -> String {
    match ms.max(0) {
        ms @ ..1000 => format!("{ms} ms"),
        ms @ ..60_000 => format!("{} s", decimal((ms / 100) as f64 / 10.0)),
        ms => span(ms),
    }
}

/// Formats a timestamp in UTC, such as `2026-11-20 08:14:32`.
pub(crate) fn date_time(wall_ms: i64) -> String {
    java_iso8601(wall_ms).split(',').next().unwrap_or_default().to_owned()
}

/// Formats the time of day of a timestamp in UTC, such as `08:14:32`.
pub(crate) fn time_of_day(wall_ms: i64) -> String {
    date_time(wall_ms).rsplit(' ').next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_units() {
        assert_eq!([0, 999, 1500, 1_000_000].map(count), ["0", "999", "1,500", "1,000,000"]);
        assert_eq!([999, 1000, 999_999, 1_100_000].map(bytes), ["999 B", "1.0 kB", "1.0 MB", "1.1 MB"]);
        assert_eq!([0.0, 0.25, 10.0, 12.34, 1234.5].map(decimal), ["0", "0.25", "10", "12.3", "1,235"]);
        assert_eq!([1500, 61_000, 7_260_000].map(span), ["1 s", "1 min 1 s", "2 h 1 min"]);
        assert_eq!([-1, 4000, 10_450].map(short_span), ["0 ms", "4 s", "10.4 s"]);
        assert_eq!(time_of_day(3_723_500), "01:02:03");
    }
}
