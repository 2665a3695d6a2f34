//! Data types of the console's charts. Charts are SVG rendered on the server, with their numbers also shown as text.

use super::health::Health;

/// A bar of a bar chart. `share` is its height as a percentage of the highest bar.
pub(in super::super) struct Bar {
    pub name: String,
    pub value: String,
    pub share: i64,
}

/// One day's point on a line chart.
pub(in super::super) struct Dot {
    pub x: i64,
    pub y: i64,
    pub name: String,
    pub value: String,
}

/// A line chart of daily values, from left to right.
pub(in super::super) struct Curve {
    pub caption: String,
    pub dots: Vec<Dot>,
}

impl Curve {
    /// Returns the coordinates in the format of the SVG `points` attribute.
    pub fn line(&self) -> String {
        self.dots.iter().map(|dot| format!("{},{}", dot.x, dot.y)).collect::<Vec<_>>().join(" ")
    }

    /// Returns the point with the highest value.
    pub fn top(&self) -> Option<&Dot> {
        self.dots.iter().min_by_key(|dot| dot.y)
    }

    pub fn first(&self) -> Option<&Dot> {
        self.dots.first()
    }

    pub fn last(&self) -> Option<&Dot> {
        self.dots.last()
    }
}

/// A tile of the map.
pub(in super::super) struct Tile {
    pub x: i32,
    pub y: i32,
    pub name: String,
    pub full_name: String,
    pub number: i64,
    /// Shading level, from 0 to 4.
    pub level: u8,
    pub href: String,
}

/// A box in the data flow diagram.
pub(in super::super) struct Node {
    pub x: i32,
    pub y: i32,
    pub width: i32,
    pub health: Health,
    pub name: String,
    pub figures: String,
    pub href: String,
}

/// A connection between two boxes in the data flow diagram. Its width shows the volume.
pub(in super::super) struct Edge {
    pub path: String,
    /// Line width class, from 0 to 5.
    pub width: usize,
}
