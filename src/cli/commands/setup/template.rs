//! Fills in the `{{name}}` placeholders of the files in `templates`.

/// Replaces every placeholder. Values are inserted without escaping; the `names` module explains why that is
/// safe.
///
/// # Panics
///
/// Panics if a placeholder is not closed or has no value.
pub(crate) fn fill(template: &str, values: &[(&str, &str)]) -> String {
    let mut parts = template.split("{{");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once("}}").expect("a placeholder is closed");
        let (_, value) = values.iter().find(|(known, _)| *known == name).expect("a placeholder has a value");
        text.push_str(value);
        text.push_str(rest);
    }
    text
}
