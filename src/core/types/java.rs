//! Formats doubles, addresses and dates the way Java does.
//!
//! Scripts parse and compare ZooKeeper's output, so these functions reproduce it byte for byte. They are pure
//! and accept any value. Dates are always in UTC, because time zone data would require I/O.

use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};

use super::calendar::UtcTime;

/// Formats a number like Java's `Double.toString`.
///
/// The result has the fewest digits that parse back to the same number, and at least one digit after the
/// decimal point. Magnitudes from 1.0E-3 up to, but not including, 1.0E7 use plain notation. All others use
/// scientific notation.
pub fn java_double(value: f64) -> String {
    if value.is_nan() {
        return "NaN".to_owned();
    }
    if value.is_infinite() {
        return if value > 0.0 { "Infinity" } else { "-Infinity" }.to_owned();
    }
    let magnitude = value.abs();
    if magnitude == 0.0 || (1e-3..1e7).contains(&magnitude) {
        let mut text = value.to_string();
        if !text.contains('.') {
            text.push_str(".0");
        }
        return text;
    }
    let scientific = format!("{value:e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let point = if digits.contains('.') { "" } else { ".0" };
    format!("{digits}{point}E{exponent}")
}

/// Computes an average like ZooKeeper's `AvgMinMaxCounter.getAvg`: `sum / count`, rounded half up to four
/// decimal places. Returns 0 if `count` is 0.
pub fn java_average(sum: i64, count: u64) -> f64 {
    if count == 0 {
        return 0.0;
    }
    round_half_up_4(sum as f64 / count as f64)
}

/// Rounds the exact value of `value` like Java's `BigDecimal.setScale(4, HALF_UP)`.
fn round_half_up_4(value: f64) -> f64 {
    if !value.is_finite() || value.abs() >= 1e15 {
        return value; // a double this large has at most three decimal places
    }
    // Print 60 decimal places, so that the formatter's own rounding cannot affect the fifth.
    let exact = format!("{:.60}", value.abs());
    let Some((whole, fraction)) = exact.split_once('.') else {
        return value;
    };
    let (kept, rest) = fraction.split_at(4);
    let scaled: u64 = format!("{whole}{kept}").parse().unwrap_or(0);
    let up = u64::from(rest.as_bytes().first().is_some_and(|d| *d >= b'5'));
    let rounded = scaled + up;
    let text = format!("{}.{:04}", rounded / 10_000, rounded % 10_000);
    text.parse::<f64>().unwrap_or(value).copysign(value)
}

/// Formats an address like `InetSocketAddress.toString` in Java 14 and later does when there is no host name:
/// `/127.0.0.1:2181` or `/[0:0:0:0:0:0:0:1]:2181`. As in Java, an IPv4-mapped IPv6 address is printed as
/// IPv4.
pub fn java_socket_address(address: SocketAddr) -> String {
    match address.ip().to_canonical() {
        IpAddr::V4(ip) => format!("/{ip}:{}", address.port()),
        ip => format!("/[{}]:{}", java_ip(ip), address.port()),
    }
}

/// Formats an address like Java's `InetAddress.getHostAddress`, which prints all eight groups of an IPv6
/// address.
pub fn java_ip(ip: IpAddr) -> String {
    match ip.to_canonical() {
        IpAddr::V4(ip) => ip.to_string(),
        IpAddr::V6(ip) => {
            let mut text = String::with_capacity(39);
            for (i, group) in ip.segments().iter().enumerate() {
                let colon = if i == 0 { "" } else { ":" };
                let _ = write!(text, "{colon}{group:x}");
            }
            text
        }
    }
}

const DAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// Formats a time like Java's `Date.toString` in UTC: `Fri Nov 20 08:14:32 UTC 2026`. `millis` is in
/// milliseconds since the Unix epoch.
pub fn java_date(millis: i64) -> String {
    let UtcTime { year, month, day, weekday, hour, minute, second } =
        UtcTime::from_unix_seconds(millis.div_euclid(1000));
    let weekday = DAYS[weekday as usize];
    let month = MONTHS[month as usize - 1];
    format!("{weekday} {month} {day:02} {hour:02}:{minute:02}:{second:02} UTC {year}")
}

/// Formats a time like logback's `%d{ISO8601}` in UTC: `2026-11-20 08:14:32,123`.
pub fn java_iso8601(millis: i64) -> String {
    format_time(millis, ' ', ',')
}

/// Formats a time as RFC 3339 in UTC, the format that `restore --at` accepts: `2026-11-20T08:14:32.123Z`.
/// These strings sort chronologically.
pub fn rfc3339(millis: i64) -> String {
    format_time(millis, 'T', '.') + "Z"
}

/// Every audit record has a time, and `format!` would need several times as long to pad seven numbers.
fn format_time(millis: i64, before_hour: char, before_fraction: char) -> String {
    let UtcTime { year, month, day, hour, minute, second, .. } =
        UtcTime::from_unix_seconds(millis.div_euclid(1000));
    let digit = |number: i64| char::from(b'0' + (number % 10) as u8);
    let mut text = String::with_capacity(24);
    let _ = write!(text, "{year:04}");
    for (separator, number) in [('-', month), ('-', day), (before_hour, hour), (':', minute), (':', second)] {
        text.extend([separator, digit(i64::from(number) / 10), digit(number.into())]);
    }
    let fraction = millis.rem_euclid(1000);
    text.extend([before_fraction, digit(fraction / 100), digit(fraction / 10), digit(fraction)]);
    text
}

/// Converts a time from the notation of [`java_iso8601`] to that of [`rfc3339`].
pub fn iso8601_to_rfc3339(time: &str) -> String {
    format!("{}Z", time.replace(' ', "T").replace(',', "."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_like_those_of_the_calendar_library() {
        let mut random = crate::types::random::SplitMix64::new(1);
        for millis in (0..10_000).map(|_| random.below(1 << 47) as i64 - (1 << 45)) {
            let expected = format!("{:.3}", jiff::Timestamp::from_millisecond(millis).unwrap());
            assert_eq!(rfc3339(millis), expected);
            assert_eq!(iso8601_to_rfc3339(&java_iso8601(millis)), expected);
        }
    }

    #[test]
    fn doubles_print_as_in_java() {
        for (value, text) in [
            (0.0, "0.0"),
            (-0.0, "-0.0"),
            (0.859, "0.859"),
            (0.6346, "0.6346"),
            (12.0, "12.0"),
            (0.001, "0.001"),
            (9.999e-4, "9.999E-4"),
            (9_999_999.0, "9999999.0"),
            (1e7, "1.0E7"),
            (12_345_678.9, "1.23456789E7"),
            (1.5e300, "1.5E300"),
            (-2.5, "-2.5"),
            (f64::NAN, "NaN"),
            (f64::INFINITY, "Infinity"),
            (f64::NEG_INFINITY, "-Infinity"),
        ] {
            assert_eq!(java_double(value), text);
        }
    }

    #[test]
    fn averages_round_half_up_at_four_decimals() {
        for (sum, count, text) in [
            (0, 0, "0.0"),
            (0, 7, "0.0"),
            (5, 1, "5.0"),
            (1, 3, "0.3333"),
            (2, 3, "0.6667"),
            (1, 32, "0.0313"), // 0.03125 is exact in binary, so this is a true tie
            (3, 32, "0.0938"), // 0.09375
            (1, 100_000, "0.0"),
            (5, 100_000, "1.0E-4"), // the double nearest to 0.00005 is slightly greater
            (-1, 32, "-0.0313"),
            (99_999, 100_000, "1.0"),
            (i64::MAX, 1, "9.223372036854776E18"),
        ] {
            assert_eq!(java_double(java_average(sum, count)), text, "{sum}/{count}");
        }
    }

    #[test]
    fn addresses_print_as_in_java() {
        for (address, text) in [
            ("127.0.0.1:2181", "/127.0.0.1:2181"),
            ("[::1]:2181", "/[0:0:0:0:0:0:0:1]:2181"),
            ("[fe80::a:0:1]:9", "/[fe80:0:0:0:0:a:0:1]:9"),
            ("[::ffff:10.0.0.7]:80", "/10.0.0.7:80"),
        ] {
            let parsed: SocketAddr = address.parse().expect("an address");
            assert_eq!(java_socket_address(parsed), text);
        }
    }

    #[test]
    fn dates_print_as_in_java() {
        for (millis, text) in [
            (0, "Thu Jan 01 00:00:00 UTC 1970"),
            (1_795_162_472_000, "Fri Nov 20 08:14:32 UTC 2026"),
            (951_782_399_999, "Mon Feb 28 23:59:59 UTC 2000"),
            (951_782_400_000, "Tue Feb 29 00:00:00 UTC 2000"),
            (-1, "Wed Dec 31 23:59:59 UTC 1969"),
            (4_107_542_400_000, "Mon Mar 01 00:00:00 UTC 2100"),
            (i64::MAX, "Sun Aug 17 07:12:55 UTC 292278994"),
        ] {
            assert_eq!(java_date(millis), text);
        }
        assert_eq!(java_iso8601(1_795_162_472_007), "2026-11-20 08:14:32,007");
        assert_eq!(java_iso8601(-1), "1969-12-31 23:59:59,999");
    }
}
