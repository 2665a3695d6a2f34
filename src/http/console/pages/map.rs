//! A tile map of the sixty counties, with other division codes that have open work below them. No boundaries are drawn,
//! because that would need an officially reviewed map.

use std::sync::{Arc, LazyLock};

use axum::{extract::State, response::Response};

use super::super::{
    Console,
    dashboard::{DashboardSnapshot, sum_in_division},
    view::{Cell, Page, Part, Tile, format_timestamp, show},
    viewer::Viewer,
};
use model::china::division::{self, Division};

/// Handles `GET /console/map`: shows open alerts and dead letters by county.
pub(in super::super) async fn map(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    let lang = viewer.lang;
    let page = console.dashboard_snapshot().await.map(|snapshot| {
        let (map, rows) = counties(&viewer, &snapshot);
        let note = lang.t("方格示意图，不表示行政区域界线。", "The tiles are schematic and show no boundaries.");
        let heads = [lang.t("县区", "county"), lang.t("监管预警", "alerts"), lang.t("交换异常", "failures")];
        let mut page = Page::new(lang.t("县区图", "Map")).note("", note).with(map).table(lang.t("数字", "Numbers"), &heads, rows);
        page.counted = format_timestamp(snapshot.at);
        page
    });
    show(&viewer, page.map_err(|error| error.fault()))
}

/// Tile layout of each prefecture as (code, left, top, tiles per row). North is up and west is left.
const BLOCKS: [(u64, i32, i32, i32); 9] = [
    (2208, 0, 0, 3),
    (2207, 3, 1, 2),
    (2201, 5, 0, 3),
    (2202, 8, 0, 3),
    (2224, 8, 3, 3),
    (2203, 1, 4, 2),
    (2204, 3, 4, 2),
    (2205, 5, 4, 2),
    (2206, 7, 6, 3),
];
const TILE_SIZE: (i32, i32) = (100, 60);
/// Width and height of the county grid, in tiles.
const GRID_SIZE: (i32, i32) = (11, 8);

/// A county with its six-digit code and its position in the grid.
struct County {
    digits: String,
    name: String,
    x: i32,
    y: i32,
}

static COUNTIES: LazyLock<Vec<County>> = LazyLock::new(|| {
    let all = division::all().into_iter().filter(|one| one.level == 3 && one.until.is_none());
    let real: Vec<_> = all.filter(|one| !matches!(one.kind, "functional-zone" | "former" | "added")).collect();
    let mut counties = Vec::new();
    for (prefecture, left, top, across) in BLOCKS {
        let of_it = real.iter().filter(|one| one.code / 100_000_000 == prefecture);
        for (place, county) in (0..).zip(of_it) {
            let (x, y) = (left + place % across, top + place / across);
            counties.push(County { digits: (county.code / 1_000_000).to_string(), name: county.name.to_owned(), x, y });
        }
    }
    counties
});

/// Codes and names of all other six-digit divisions: new and former county codes, functional zones, and the offices above
/// county level.
static OTHERS: LazyLock<Vec<(String, String)>> = LazyLock::new(|| {
    let named = |one: &Division| {
        let own = if one.level < 3 { "本级" } else { "" };
        ((one.code / 1_000_000).to_string(), format!("{}{own}", one.name))
    };
    let all = division::all().into_iter().filter(|one| one.level <= 3).map(named);
    all.filter(|(digits, _)| COUNTIES.iter().all(|county| county.digits != *digits)).collect()
});

/// Returns map tiles for the divisions in [`OTHERS`], which have no position on the county grid, if their code satisfies
/// `is_wanted`. They go below the grid, after an empty row so that they do not look like the province's south.
///
/// A county's new and old codes get separate tiles, because lists and permissions use the code.
fn extra_tiles(is_wanted: impl Fn(&str) -> bool) -> Vec<County> {
    let wanted = OTHERS.iter().filter(|(digits, _)| is_wanted(digits));
    let county = |(index, (digits, name)): (i32, &(String, String))| County {
        digits: digits.clone(),
        name: name.clone(),
        x: index % GRID_SIZE.0,
        y: GRID_SIZE.1 + 1 + index / GRID_SIZE.0,
    };
    (0..).zip(wanted).map(county).collect()
}

/// Builds the tile map of open alerts and dead letters per county, and table rows with the same numbers, for the counties that
/// the viewer may see.
pub(super) fn counties(viewer: &Viewer, snapshot: &DashboardSnapshot) -> (Part, Vec<Vec<Cell>>) {
    let (lang, dead_letters) = (viewer.lang, &snapshot.throughput.letters.divisions);
    let (mut tiles, mut rows) = (Vec::new(), Vec::new());
    let has_open_work = |digits: &str| snapshot.open.alerts_of(digits) + sum_in_division(dead_letters, digits) > 0;
    let others = extra_tiles(|digits| viewer.division.starts_with(digits) || viewer.sees(digits) && has_open_work(digits));
    for County { digits, name, x, y } in COUNTIES.iter().chain(&others) {
        if !viewer.sees(digits) && !viewer.division.starts_with(digits) {
            continue;
        }
        // A township account sees only its own share of the county.
        let scope = if viewer.sees(digits) { digits } else { &viewer.division };
        let (open, failures) = (snapshot.open.alerts_of(scope), sum_in_division(dead_letters, scope));
        let number = open + failures;
        let href = format!("/console/{}?division={scope}", if open > 0 { "alerts" } else { "failures" });
        tiles.push(Tile {
            x: x * TILE_SIZE.0,
            y: y * TILE_SIZE.1,
            name: short(name),
            full_name: name.clone(),
            number,
            level: level(number),
            href,
        });
        rows.push(vec![
            if *y < GRID_SIZE.1 { name.as_str().into() } else { format!("{name} {digits}").into() },
            Cell::count(open).to(format!("/console/alerts?division={scope}")),
            Cell::count(failures).to(format!("/console/failures?division={scope}")),
        ]);
    }
    let caption = lang.t("各县区待处理事项（监管预警与交换异常）", "Open alerts and failures by county").to_owned();
    let grid_rows = others.last().map_or(GRID_SIZE.1, |last| last.y + 1);
    (Part::Map { caption, width: GRID_SIZE.0 * TILE_SIZE.0, height: grid_rows * TILE_SIZE.1, tiles }, rows)
}

/// The endings of the names of functional zones, with their usual short forms.
const ZONE_SUFFIXES: [(&str, &str); 4] =
    [("经济技术开发区", "经开区"), ("高新技术产业开发区", "高新区"), ("经济开发区", "经开区"), ("朝鲜族自治州本级", "州本级")];

/// Returns a label for a county that fits on a map tile.
fn short(name: &str) -> String {
    if name.ends_with("自治县") {
        // Use the common short forms: 前郭县, 长白县, 伊通县.
        return name.chars().take(2).chain(['县']).collect();
    }
    let name = ZONE_SUFFIXES
        .iter()
        .find_map(|(long, short)| Some(format!("{}{short}", name.strip_suffix(long)?)))
        .unwrap_or_else(|| name.to_owned());
    if name.chars().count() <= 7 { name } else { name.chars().take(6).chain(['…']).collect() }
}

fn level(number: i64) -> u8 {
    match number {
        0 => 0,
        1..=9 => 1,
        10..=99 => 2,
        100..=999 => 3,
        _ => 4,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn tile_names_are_not_truncated() {
        for (name, tile) in [("前郭尔罗斯蒙古族自治县", "前郭县"), ("伊通满族自治县", "伊通县"), ("公主岭市", "公主岭市")]
        {
            assert_eq!(short(name), tile);
        }
        assert_eq!(short("长春经济技术开发区"), "长春经开区");
        assert!(COUNTIES.iter().all(|county| county.name.ends_with("自治县") || county.name.chars().count() <= 5));
    }

    #[test]
    fn sixty_counties_have_a_tile_each() {
        assert_eq!(COUNTIES.len(), 60);
        let positions: BTreeSet<_> = COUNTIES.iter().map(|county| (county.x, county.y)).collect();
        assert_eq!(positions.len(), 60, "two tiles at the same position");
        assert!(positions.iter().all(|(x, y)| (0..11).contains(x) && (0..8).contains(y)), "a tile is outside the grid");
    }

    /// Alerts of 公主岭 under its new code, of a functional zone or of a city's own office need a tile too.
    #[test]
    fn every_other_division_code_can_get_a_tile() {
        let some = extra_tiles(|digits| ["220100", "220184", "220381"].contains(&digits));
        let some: Vec<_> = some.iter().map(|one| (one.name.as_str(), one.x, one.y)).collect();
        assert_eq!(some, [("长春市本级", 0, 9), ("公主岭市", 1, 9)]);
        let others = extra_tiles(|_| true);
        let all = || COUNTIES.iter().chain(&others);
        for one in division::all() {
            let code = one.code.to_string();
            assert_eq!(all().filter(|tile| code.starts_with(&tile.digits)).count(), 1, "{code}");
        }
        assert_eq!(
            all().map(|tile| (tile.x, tile.y)).collect::<BTreeSet<_>>().len(),
            all().count(),
            "two tiles at the same position"
        );
    }
}
