//! Parses an age such as `30d`.

pub(crate) fn parse_age_ms(text: &str) -> Result<i64, &'static str> {
    [('s', 1000), ('m', 60_000), ('h', 3_600_000), ('d', 86_400_000)]
        .into_iter()
        .find_map(|(unit, ms)| Some(i64::from(text.strip_suffix(unit)?.parse::<u32>().ok()?) * ms))
        .ok_or("expected a whole number followed by s, m, h or d, such as 30d")
}
