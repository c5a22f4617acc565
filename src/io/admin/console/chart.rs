//! Renders line charts as SVG, with time on the x axis.

use maud::{Html, html};

use super::units;

/// The coordinate system of the SVG. The next four constants are the edges of the plot area within it.
const VIEW_BOX: &str = "0 0 340 130";
const LEFT: f64 = 46.0;
const RIGHT: f64 = 334.0;
const TOP: f64 = 10.0;
const BOTTOM: f64 = 108.0;
/// The y coordinate of the labels on the time axis.
const TIME_BASELINE: f64 = 124.0;

/// One data point of a chart.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sample {
    /// The time of the measurement, in milliseconds since the Unix epoch.
    pub wall_ms: i64,
    pub value: f64,
}

/// Renders a chart of `samples`, which must be sorted by time. The time axis runs from the first sample to
/// the last.
pub(crate) fn chart(title: &str, unit: &str, samples: &[Sample]) -> Html {
    let [first, .., last] = samples else {
        return html! { figure { figcaption { strong { (title) } } p.note { "Not enough measurements yet." } } };
    };
    let peak = samples.iter().map(|sample| sample.value).fold(0.0, f64::max);
    let ceiling = round_up(peak);
    let span_ms = (last.wall_ms - first.wall_ms).max(1);
    let x =
        |wall_ms: i64| (LEFT + (wall_ms - first.wall_ms) as f64 / span_ms as f64 * (RIGHT - LEFT)).round();
    // In SVG, y grows downward.
    let y = |value: f64| (BOTTOM - value / ceiling * (BOTTOM - TOP)).round();
    let points: Vec<String> = samples.iter().map(|s| format!("{},{}", x(s.wall_ms), y(s.value))).collect();
    let summary = format!("now {} {unit}, peak {} {unit}", units::decimal(last.value), units::decimal(peak));
    let times = [(first.wall_ms, "start"), (first.wall_ms + span_ms / 2, "middle"), (last.wall_ms, "end")];
    html! {
        figure {
            figcaption { strong { (title) } " " span.note { (summary) } }
            svg viewBox=(VIEW_BOX) role="img" aria-label={ (title) ": " (summary) } {
                @for value in [0.0, ceiling / 2.0, ceiling] {
                    line x1=(LEFT) x2=(RIGHT) y1=(y(value)) y2=(y(value)) {}
                    text x=(LEFT - 5.0) y=(y(value) + 4.0) text-anchor="end" { (units::decimal(value)) }
                }
                @for (wall_ms, anchor) in times {
                    line x1=(x(wall_ms)) x2=(x(wall_ms)) y1=(TOP) y2=(BOTTOM + 4.0) {}
                    text x=(x(wall_ms)) y=(TIME_BASELINE) text-anchor=(anchor) { (units::time_of_day(wall_ms)) }
                }
                polyline points=(points.join(" ")) {}
            }
        }
    }
}

/// Rounds `value` up to the next number in the series 1, 2, 5, 10, 20, 50, and so on. The result is the top
/// of the value axis.
fn round_up(value: f64) -> f64 {
    let power = 10f64.powf(value.max(1.0).log10().floor());
    [1.0, 2.0, 5.0].into_iter().map(|step| step * power).find(|top| *top >= value).unwrap_or(10.0 * power)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_axes_show_the_real_times_and_values() {
        let samples =
            [(0, 0.0), (15_000, 25.0), (60_000, 42.0)].map(|(wall_ms, value)| Sample { wall_ms, value });
        let html = chart("Requests", "/s", &samples).into_string();
        for part in
            ["points=\"46,108 118,59 334,26\"", ">50<", ">25<", ">00:00:30<", ">00:01:00<", "now 42 /s"]
        {
            assert!(html.contains(part), "{part}: {html}");
        }
    }

    #[test]
    fn a_line_needs_two_samples() {
        let zero = Sample { wall_ms: 0, value: 0.0 };
        assert!(!chart("a", "b", &[zero]).into_string().contains("polyline"));
        assert!(chart("a", "b", &[zero, zero]).into_string().contains("points=\"46,108 46,108\""));
    }
}
