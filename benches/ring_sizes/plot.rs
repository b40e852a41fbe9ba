//! A panel for each figure. Sizes are spaced logarithmically, so logarithmic growth is a straight line.

use crate::ring::{FIGURES, Figures};

/// The name of a kind of ring, and its figures at each size.
pub(crate) type Series = (&'static str, Vec<Figures>);

pub(crate) fn svg(sizes: &[u32], series: &[Series]) -> String {
    let (width, height) = (4 * WIDTH, 2 * HEIGHT + 30);
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {width} {height}' font-family='sans-serif' \
         font-size='11' text-anchor='middle'>\n<rect width='{width}' height='{height}' fill='white'/>\n"
    );
    for (figure, title) in FIGURES.iter().enumerate() {
        let (x, y) = (figure / 2 * WIDTH, figure % 2 * HEIGHT);
        svg += &format!("<g transform='translate({x} {y})'>\n");
        svg += &format!("<text x='{}' y='18' font-weight='bold'>{title}</text>\n", WIDTH / 2);
        svg += &(panel(figure, sizes, series) + "</g>\n");
    }
    for (at, ((name, _), (colour, _))) in series.iter().zip(STYLES).enumerate() {
        let (x, y) = (width / 2 - 70 + 140 * at, height - 12);
        svg += &format!("<text x='{x}' y='{y}' fill='{colour}'>● {name} ring</text>\n");
    }
    svg + "</svg>\n"
}

/// With three digits at least.
pub(crate) fn number(value: f64) -> String {
    format!("{value:.*}", usize::from(value < 100.0) + usize::from(value < 10.0))
}

fn panel(figure: usize, sizes: &[u32], series: &[Series]) -> String {
    let (bottom, top) = ((HEIGHT - 45) as f64, 45.0);
    let x = |at: usize| 30 + at * (WIDTH - 60) / (sizes.len() - 1);
    let all = series.iter().flat_map(|(_, rows)| rows).map(|row| row[figure]);
    let scale = (bottom - top) / all.fold(0.0, f64::max);
    let mut svg = format!("<path d='M15 {bottom}H{}' stroke='gray'/>\n", WIDTH - 15);
    for (at, size) in sizes.iter().enumerate() {
        svg += &format!("<text x='{}' y='{}' fill='gray'>{size}</text>\n", x(at), bottom + 20.0);
    }
    svg += &format!("<text x='{}' y='{}' fill='gray'>members</text>\n", WIDTH / 2, bottom + 34.0);
    for ((_, rows), (colour, dashes)) in series.iter().zip(STYLES) {
        let mut points = String::new();
        for (at, value) in rows.iter().map(|row| row[figure]).enumerate() {
            let (x, y) = (x(at), bottom - value * scale);
            points += &format!("{x},{y:.0} ");
            // The label of the lower line is below it.
            let is_lower = series.iter().any(|(_, other)| other[at][figure] > value);
            let label = y + if is_lower { 15.0 } else { -7.0 };
            svg += &format!("<circle cx='{x}' cy='{y:.0}' r='2.5' fill='{colour}'/>");
            svg +=
                &format!("<text x='{x}' y='{label:.0}' fill='{colour}'>{}</text>\n", number(value));
        }
        svg += &format!(
            "<polyline points='{points}' fill='none' stroke='{colour}' stroke-dasharray='{dashes}'/>\n"
        );
    }
    svg
}

/// Of a panel.
const WIDTH: usize = 220;
const HEIGHT: usize = 200;
/// The colour and the dashes of each series.
const STYLES: [(&str, &str); 2] = [("#0b62a4", "none"), ("#b34700", "4 3")];
