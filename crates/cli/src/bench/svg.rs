//! SVG: draws a plot of latencies over time.
//!
//! Latencies range from less than a millisecond to seconds. So the latency axis is logarithmic.

use std::fmt::Write;

use super::timeline::Point;

const WIDTH: f64 = 860.0;
const HEIGHT: f64 = 420.0;
const LEFT: f64 = 70.0;
const RIGHT: f64 = 110.0;
const TOP: f64 = 40.0;
const BOTTOM: f64 = 50.0;
/// The maximum number of ticks on the time axis.
const MARKS_MAX: f64 = 10.0;

/// A curve: its name, its colour, and a function that selects its value from a point.
type Curve = (&'static str, &'static str, fn(&Point) -> f64);

/// The curves of the plot. Their colours come from the palette of Okabe and Ito, so colour-blind
/// people can distinguish them.
const CURVES: [Curve; 3] = [
    ("longest", "#d55e00", |point| point.longest),
    ("99 %", "#0072b2", |point| point.p99),
    ("median", "#009e73", |point| point.median),
];

/// Draws the points of a run. `seconds` is the length of the run.
pub(super) fn plot(title: &str, seconds: f64, points: &[Point]) -> String {
    let values = |value: fn(&Point) -> f64| points.iter().map(value);
    let least = values(|point| point.median).fold(f64::INFINITY, f64::min);
    let most = values(|point| point.longest).fold(0.0, f64::max);
    let least = if least.is_finite() { least } else { 1.0 };
    let from = least.max(0.001).log10().floor() as i32;
    let frame = Frame {
        seconds: seconds.max(0.1),
        from,
        to: (most.max(0.001).log10().ceil() as i32).max(from + 1),
    };
    let mut svg = frame.draw(title);
    for (row, (name, colour, value)) in CURVES.iter().enumerate() {
        let (x, y) = (WIDTH - RIGHT + 14.0, TOP + 14.0 + 22.0 * row as f64);
        let path = frame.path(points, *value);
        line(
            &mut svg,
            format_args!(
                r#"<rect x="{x}" y="{}" width="14" height="4" fill="{colour}"/><text x="{}" y="{y}">{name}</text>"#,
                y - 6.0,
                x + 20.0
            ),
        );
        line(
            &mut svg,
            format_args!(r#"<path d="{path}" fill="none" stroke="{colour}" stroke-width="2"/>"#),
        );
    }
    svg.push_str("</svg>\n");
    svg
}

/// The two axes. The time axis goes from 0 to `seconds`. The latency axis goes from
/// `10^from` ms to `10^to` ms.
struct Frame {
    seconds: f64,
    from: i32,
    to: i32,
}

impl Frame {
    fn x(&self, seconds: f64) -> f64 {
        LEFT + (seconds / self.seconds).clamp(0.0, 1.0) * (WIDTH - LEFT - RIGHT)
    }

    fn y(&self, ms: f64) -> f64 {
        let part = (ms.max(f64::MIN_POSITIVE).log10() - f64::from(self.from))
            / f64::from(self.to - self.from);
        HEIGHT - BOTTOM - part.clamp(0.0, 1.0) * (HEIGHT - TOP - BOTTOM)
    }

    /// Draws the title, the grid and its labels.
    fn draw(&self, title: &str) -> String {
        let mut svg = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {HEIGHT}\" \
             font-family=\"sans-serif\" font-size=\"13\" fill=\"#333\">\n\
             <rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n\
             <text x=\"{LEFT}\" y=\"24\" font-size=\"15\">{title}</text>\n"
        );
        let (bottom, right) = (HEIGHT - BOTTOM, WIDTH - RIGHT);
        for power in self.from..=self.to {
            let y = self.y(10f64.powi(power));
            let label = match power {
                3.. => format!("{} s", 10f64.powi(power - 3)),
                _ => format!("{} ms", 10f64.powi(power)),
            };
            line(
                &mut svg,
                format_args!(
                    r##"<path d="M{LEFT} {y:.1}H{right}" stroke="#ddd"/><text x="{}" y="{:.1}" text-anchor="end">{label}</text>"##,
                    LEFT - 8.0,
                    y + 4.0
                ),
            );
        }
        let step = step(self.seconds);
        for mark in 0..=(self.seconds / step) as u32 {
            let seconds = f64::from(mark) * step;
            // Remove the rounding error of the multiplication.
            let label = (seconds * 1_000.0).round() / 1_000.0;
            line(
                &mut svg,
                format_args!(
                    r##"<path d="M{:.1} {TOP}V{bottom}" stroke="#ddd"/><text x="{:.1}" y="{}" text-anchor="middle">{label} s</text>"##,
                    self.x(seconds),
                    self.x(seconds),
                    bottom + 20.0
                ),
            );
        }
        svg
    }

    fn path(&self, points: &[Point], value: fn(&Point) -> f64) -> String {
        let mut path = String::new();
        for point in points {
            let draw = if path.is_empty() { 'M' } else { 'L' };
            let (x, y) = (self.x(point.seconds), self.y(value(point)));
            // This cannot fail, because it writes to a string.
            let _ = write!(path, "{draw}{x:.1} {y:.1}");
        }
        path
    }
}

/// The number of seconds between two ticks: 1, 2 or 5 times a power of ten.
fn step(seconds: f64) -> f64 {
    let least = seconds / MARKS_MAX;
    let power = 10f64.powf(least.log10().floor());
    let steps = [1.0, 2.0, 5.0].map(|times| times * power);
    // Allow a tolerance of 0.1 %, because rounding can make `power` slightly too small.
    let fitting = steps.into_iter().find(|step| *step > 0.999 * least);
    fitting.unwrap_or(10.0 * power)
}

fn line(svg: &mut String, text: std::fmt::Arguments<'_>) {
    let _ = writeln!(svg, "{text}");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(seconds: f64, median: f64) -> Point {
        Point {
            seconds,
            median,
            p99: median * 10.0,
            longest: median * 100.0,
        }
    }

    #[test]
    fn each_curve_goes_through_its_points() {
        let svg = plot("a title", 4.0, &[point(1.0, 0.1), point(3.0, 1.0)]);
        let frame = Frame {
            seconds: 4.0,
            from: -1,
            to: 2,
        };
        let (x, y) = ([frame.x(1.0), frame.x(3.0)], |ms| frame.y(ms));
        for (first, second) in [(0.1, 1.0), (1.0, 10.0), (10.0, 100.0)] {
            let path = format!(
                "M{:.1} {:.1}L{:.1} {:.1}\"",
                x[0],
                y(first),
                x[1],
                y(second)
            );
            assert!(svg.contains(&path), "{path} {svg}");
        }
        assert!(svg.contains(">a title<") && svg.contains(">0.1 ms<") && svg.contains(">4 s<"));
    }

    #[test]
    fn nothing_measured_is_an_empty_frame() {
        let svg = plot("", 0.0, &[]);
        assert!(svg.ends_with("</svg>\n") && !svg.contains("NaN") && !svg.contains("inf"));
    }

    #[test]
    fn time_has_a_few_round_marks() {
        for (seconds, marks) in [
            (0.1, 0.01),
            (2.0, 0.2),
            (10.0, 1.0),
            (11.0, 2.0),
            (60.0, 10.0),
        ] {
            assert!((step(seconds) - marks).abs() < 1e-9, "{seconds}");
        }
    }
}
