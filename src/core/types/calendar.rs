//! Converts between Unix time and dates in UTC.
//!
//! Times come from clients, files and certificates, so these functions accept any value without panicking.
//! That takes some care, because `jiff` stops at the year 9999, and its `Timestamp` ends a day before
//! 9999-12-31T23:59:59Z, the expiry date of certificates that never expire.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::Offset;

const EPOCH: Date = Date::constant(1970, 1, 1);
const SECONDS_PER_DAY: i64 = 86_400;

/// The Gregorian calendar repeats every 400 years, including the days of the week.
const CYCLE_YEARS: i64 = 400;
const CYCLE_SECONDS: i64 = 146_097 * SECONDS_PER_DAY;

/// A date and time in UTC, in any year.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UtcTime {
    pub year: i64,
    /// 1 for January.
    pub month: i8,
    pub day: i8,
    /// 0 for Monday.
    pub weekday: i8,
    pub hour: i8,
    pub minute: i8,
    pub second: i8,
}

impl UtcTime {
    /// Converts seconds since the Unix epoch.
    pub fn from_unix_seconds(seconds: i64) -> UtcTime {
        // Shift the time by whole 400-year cycles into the years 1970 to 2369, convert it, and then shift the
        // year back.
        let in_cycle = Timestamp::from_second(seconds.rem_euclid(CYCLE_SECONDS));
        let time: DateTime = Offset::UTC.to_datetime(in_cycle.expect("the years 1970 to 2369 are in range"));
        UtcTime {
            year: i64::from(time.year()) + seconds.div_euclid(CYCLE_SECONDS) * CYCLE_YEARS,
            month: time.month(),
            day: time.day(),
            weekday: time.weekday().to_monday_zero_offset(),
            hour: time.hour(),
            minute: time.minute(),
            second: time.second(),
        }
    }
}

/// Converts a date and time in UTC to seconds since the Unix epoch. Returns `None` if the month does not
/// exist, or if the year is outside -9999 to 9999.
///
/// In the other fields, a value that is out of range carries over, so a leap second is the first second of
/// the next minute, and 31 April is 1 May. Callers check the ranges that their format requires.
pub fn unix_seconds(year: i64, month: i64, day: i64, hour: i64, minute: i64, second: i64) -> Option<i64> {
    let month_start = date(year, month, 1)?.duration_since(EPOCH).as_secs();
    [(day.checked_sub(1)?, SECONDS_PER_DAY), (hour, 3600), (minute, 60), (second, 1)]
        .into_iter()
        .try_fold(month_start, |sum, (count, unit)| sum.checked_add(count.checked_mul(unit)?))
}

fn date(year: i64, month: i64, day: i64) -> Option<Date> {
    Date::new(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(seconds: i64) -> (i64, [i8; 5]) {
        let time = UtcTime::from_unix_seconds(seconds);
        (time.year, [time.month, time.day, time.hour, time.minute, time.second])
    }

    #[test]
    fn the_first_and_last_four_digit_years_convert_in_both_directions() {
        assert_eq!(unix_seconds(9999, 12, 31, 23, 59, 59), Some(253_402_300_799));
        assert_eq!(fields(253_402_300_799), (9999, [12, 31, 23, 59, 59]));
        assert_eq!(unix_seconds(0, 1, 1, 0, 0, 0), Some(-62_167_219_200));
        assert_eq!(fields(-62_167_219_200), (0, [1, 1, 0, 0, 0]));
    }

    #[test]
    fn every_unix_time_has_a_date() {
        assert_eq!(fields(253_402_300_800), (10_000, [1, 1, 0, 0, 0]));
        assert_eq!(fields(i64::MAX), (292_277_026_596, [12, 4, 15, 30, 7]));
        assert_eq!(fields(i64::MIN).0, -292_277_022_657);
    }

    #[test]
    fn days_and_seconds_carry_over_but_months_do_not() {
        assert_eq!(unix_seconds(2026, 4, 31, 23, 59, 60), unix_seconds(2026, 5, 2, 0, 0, 0));
        assert_eq!(unix_seconds(2026, 13, 1, 0, 0, 0), None);
        assert_eq!(unix_seconds(2026, 1, i64::MAX, 0, 0, 0), None);
    }
}
