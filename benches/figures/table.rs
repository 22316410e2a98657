//! Prints the figures as a table in Markdown.

use crate::report::{Figure, Goal};

pub fn of(figures: &[Figure]) -> String {
    let header = ["case", "figure", "median", "min to max", "goal", "reached"].map(str::to_owned);
    let mut rows = vec![header];
    rows.extend(figures.iter().map(row));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: [usize; 6] = std::array::from_fn(width);
    rows.insert(1, widths.map(|width| "-".repeat(width)));
    let cells = |row: &[String; 6]| {
        let padded = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}"));
        format!("| {} |", padded.collect::<Vec<_>>().join(" | "))
    };
    rows.iter().map(cells).collect::<Vec<_>>().join("\n")
}

fn row(figure: &Figure) -> [String; 6] {
    let unit = if figure.unit.is_empty() { String::new() } else { format!(" {}", figure.unit) };
    let (goal, reached) = match figure.goal {
        None => (String::new(), ""),
        Some(goal) => {
            let (word, bound) = match goal {
                Goal::AtLeast(least) => ("at least", least),
                Goal::AtMost(most) => ("at most", most),
            };
            (format!("{word} {}{unit}", number(bound)), if figure.reached == Some(true) { "yes" } else { "no" })
        }
    };
    let range = format!("{} to {}", number(figure.min), number(figure.max));
    let range = if figure.repeats.len() == 1 { String::new() } else { range };
    [figure.case.into(), figure.name.clone(), number(figure.median) + &unit, range, goal, reached.into()]
}

/// Writes a number with at least three significant digits and with separators of thousands.
pub fn number(value: f64) -> String {
    let decimals = match value.abs() {
        0.0 => 0,
        small if small < 1.0 => 3,
        small if small < 10.0 => 2,
        small if small < 100.0 => 1,
        _ => 0,
    };
    let text = format!("{:.decimals$}", value.abs());
    let whole = text.split('.').next().unwrap_or_default().len();
    let digits = text.chars().enumerate().flat_map(|(place, digit)| {
        let apart = place > 0 && place < whole && (whole - place).is_multiple_of(3);
        apart.then_some(',').into_iter().chain([digit])
    });
    (value < 0.0).then_some('-').into_iter().chain(digits).collect()
}
