//! A bar chart over time, with labelled axes.

use super::cell::thousands;

/// The plot area, in the units of the SVG in `bar_chart.html`.
const LEFT: usize = 56;
const WIDTH: usize = 540;
const BOTTOM: i64 = 144;
const HEIGHT: i64 = 132;
const X_LABELS: usize = 6;

/// Values over time, oldest first, each with the label of its period.
pub(in super::super) struct BarChart {
    pub caption: String,
    pub values: Vec<(String, i64)>,
}

/// A label on an axis.
pub(in super::super) struct Tick {
    pub at: i64,
    pub label: String,
}

pub(in super::super) struct Column {
    pub x: usize,
    pub y: i64,
    pub width: usize,
    pub height: i64,
    pub title: String,
}

impl BarChart {
    /// Returns the value between two grid lines: the least of 1, 2, 5, 10, 20 and so on at which four steps reach every value.
    fn step(&self) -> i64 {
        let highest = self.values.iter().map(|(_, value)| *value).max().unwrap_or_default();
        let mut steps = (0..18).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_i64.pow(power)));
        steps.find(|step| step * 4 >= highest).unwrap_or(highest)
    }

    fn left_of(&self, index: usize) -> usize {
        LEFT + WIDTH * index / self.values.len().max(1)
    }

    pub fn y_ticks(&self) -> Vec<Tick> {
        let step = self.step();
        (0..=4).map(|line| Tick { at: BOTTOM - HEIGHT * line / 4, label: thousands(step * line) }).collect()
    }

    pub fn x_ticks(&self) -> Vec<Tick> {
        let every = self.values.len().div_ceil(X_LABELS).max(1);
        let tick = |(index, (label, _)): (usize, &(String, i64))| Tick {
            at: i64::try_from(self.left_of(index).midpoint(self.left_of(index + 1))).unwrap_or_default(),
            label: label.clone(),
        };
        self.values.iter().enumerate().step_by(every).map(tick).collect()
    }

    /// Returns the bars of the values above zero.
    pub fn columns(&self) -> Vec<Column> {
        let top = self.step() * 4;
        let column = |(index, (label, value)): (usize, &(String, i64))| {
            let (left, room) = (self.left_of(index), self.left_of(index + 1) - self.left_of(index));
            let height = (value * HEIGHT / top).max(1);
            let title = format!("{label}：{}", thousands(*value));
            Column { x: left + room / 6, y: BOTTOM - height, width: room - room / 3, height, title }
        };
        self.values.iter().enumerate().filter(|(_, (_, value))| *value > 0).map(column).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_axis_has_round_labels_and_reaches_the_highest_bar() {
        let chart = BarChart { caption: String::new(), values: [0, 1_000, 2_444].map(|value| (String::new(), value)).to_vec() };
        let labels: Vec<String> = chart.y_ticks().into_iter().map(|tick| tick.label).collect();
        assert_eq!(labels, ["0", "1,000", "2,000", "3,000", "4,000"]);
        assert_eq!(chart.columns()[0].y, chart.y_ticks()[1].at);
    }
}
