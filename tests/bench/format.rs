//! Formats numbers and tables for the report.

/// Formats a number with three significant digits, or as an integer with thousands separators from 1,000
/// upwards. Only zero is printed as zero.
pub fn number(value: Option<f64>) -> String {
    let Some(value) = value.filter(|value| value.is_finite()) else { return "-".into() };
    if value == 0.0 {
        return "0".into();
    }
    if value < 999.5 {
        let decimals = (2.0 - value.abs().log10().floor()).max(0.0) as usize;
        return format!("{value:.decimals$}");
    }
    let mut digits = format!("{value:.0}");
    let mut at = digits.len();
    while at > 3 {
        at -= 3;
        digits.insert(at, ',');
    }
    digits
}

pub fn percent(share: Option<f64>) -> String {
    share.map_or("-".into(), |share| format!("{:.0} %", share * 100.0))
}

/// Formats the p50, p99 and p99.9 of a latency.
pub fn percentiles(latency: Option<[f64; 3]>) -> String {
    latency.map_or("-".into(), |latency| latency.map(|value| number(Some(value))).join(" / "))
}

/// A table whose first column is text, and whose other columns are aligned to the right.
pub struct Table {
    /// The header, followed by the rows.
    rows: Vec<Vec<String>>,
}

impl Table {
    pub fn new(header: &[&str]) -> Self {
        Self { rows: vec![header.iter().map(ToString::to_string).collect()] }
    }

    pub fn push(&mut self, cells: impl IntoIterator<Item = String>) {
        self.rows.push(cells.into_iter().collect());
    }

    pub fn markdown(&self) -> String {
        let mut lines: Vec<String> =
            self.rows.iter().map(|row| format!("| {} |\n", row.join(" | "))).collect();
        lines.insert(1, format!("|---|{}\n", "---:|".repeat(self.rows[0].len() - 1)));
        lines.concat()
    }

    /// Formats the table with aligned columns, for a terminal.
    pub fn text(&self) -> String {
        let width =
            |column: usize| self.rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        let mut text = String::new();
        for row in &self.rows {
            for (column, cell) in row.iter().enumerate() {
                let width = width(column);
                text += &if column == 0 { format!("{cell:<width$}") } else { format!("  {cell:>width$}") };
            }
            text.push('\n');
        }
        text
    }
}
