//! The capacity plot: how latency rises with the rate, until a design cannot keep up.

use super::drawing::{Anchor, Drawing, HEIGHT, Text};
use super::frame::GRID;
use super::latency::{P50, P99, colour, ends};
use super::sheet::{BAD, BOTTOM, INK, LEFT, LEGEND, MARGIN, QUIET, RIGHT, SMALL};
use super::ticks;
use crate::capacity::Point;
use crate::latency::{Percentiles, Span};
use crate::numbers::{decimal, short};

const TOP: f64 = 110.0;

/// The plot of a capacity search. `points` must be sorted by rate.
pub fn drawing(name: &str, points: &[Point]) -> Drawing {
    let max_rate = points.iter().map(|point| point.rate).fold(0.0, f64::max);
    let rates = ticks::upto(max_rate, 8);
    let widest = *rates.last().expect("an axis has ticks");
    let figures = points.iter().flat_map(|point| point.latencies.values());
    let (min, max) = ends(figures.flat_map(|latency| [latency.p50_ms, latency.p99_ms]));
    let decades = ticks::decades(min, max);
    let (first, last) = (decades[0], *decades.last().expect("an axis has ticks"));
    let at = |rate: f64, ms: f64| {
        let height = ticks::height(ms, first, last);
        (LEFT + (RIGHT - LEFT) * rate / widest, BOTTOM - (BOTTOM - TOP) * height)
    };
    let mut drawing = Drawing::titled(format!("Capacity: {name}"));
    drawing.text(Text::new((MARGIN, 44.0), 22.0, INK, format!("{name} — capacity")).bold());
    let too_high = points.iter().position(|point| point.trouble.is_some());
    let (mut caption, mut caption_colour) = ("sustains all of these rates".to_owned(), QUIET);
    if let Some(index) = too_high {
        let (x, _) = at(points[index].rate, first);
        drawing.rect((x, TOP), (RIGHT, BOTTOM), BAD.alpha(0.07));
        let limit = points[index].limit.as_deref().unwrap_or_default();
        caption = format!(
            "does not keep up at {} records/s: {limit}",
            short(points[index].rate as u64)
        );
        caption_colour = BAD;
    }
    drawing.text(Text::new((MARGIN, 70.0), 15.0, caption_colour, caption));
    for ms in &decades {
        let (x, y) = at(0.0, *ms);
        drawing.line(vec![(x, y), (RIGHT, y)], GRID, 1.0);
        drawing.text(Text::new((x - 10.0, y + 4.5), 13.0, QUIET, decimal(*ms)).anchored(Anchor::End));
    }
    drawing.text(
        Text::new((LEFT - 10.0, TOP - 15.0), 13.0, INK, "ms")
            .bold()
            .anchored(Anchor::End),
    );
    for rate in &rates {
        let (x, y) = at(*rate, first);
        drawing.line(vec![(x, y), (x, y + 5.0)], QUIET, 1.0);
        drawing.text(Text::new((x, y + 20.0), 13.0, QUIET, short(*rate as u64)).anchored(Anchor::Middle));
    }
    drawing.text(Text::new((LEGEND, BOTTOM + 20.0), 13.0, INK, "records/s").bold());
    let mut y = TOP + 11.0;
    drawing.text(Text::new((LEGEND, y), 17.0, INK, "Latency").bold());
    for span in Span::ALL {
        let line = |figure: fn(&Percentiles) -> f64| {
            let of_span = points
                .iter()
                .filter_map(|point| Some((point.rate, point.latencies.get(&span)?)));
            of_span
                .map(|(rate, latency)| at(rate, figure(latency)))
                .collect::<Vec<_>>()
        };
        let (p50, p99) = (line(|latency| latency.p50_ms), line(|latency| latency.p99_ms));
        if p50.is_empty() {
            continue;
        }
        y += 26.0;
        for (points, width, above) in [(p99, P99, 7.0), (p50, P50, 1.0)] {
            drawing.line(points, colour(span), width);
            drawing.line(
                vec![(LEGEND, y - above), (LEGEND + 26.0, y - above)],
                colour(span),
                width,
            );
        }
        drawing.text(Text::new((LEGEND + 36.0, y), 15.0, INK, span.name()).bold());
    }
    drawing.text(Text::new((LEGEND, y + 26.0), SMALL, QUIET, "thick p99, thin p50"));
    let footer = format!("{} trials", points.len());
    drawing.text(Text::new((MARGIN, HEIGHT - 18.0), SMALL, QUIET, footer));
    drawing
}
