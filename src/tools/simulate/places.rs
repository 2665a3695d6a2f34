//! The places where simulated people live: the villages and communities of the 2017 division file.

use super::random::Random;

/// The hub's own division file, so that the hub knows all simulated codes.
const DIVISIONS: &str = include_str!("../../../config/divisions/divisions_22.csv");

/// A village or community.
#[derive(Debug, Clone, Copy)]
pub struct Locality {
    /// The 12-digit division code.
    pub code: &'static str,
    /// True for an urban community, false for a village.
    pub urban: bool,
    /// The name from the division file, such as 东安村委会.
    pub name: &'static str,
    /// Name of the township or subdistrict.
    pub township_name: &'static str,
}

impl Locality {
    /// Returns the six-digit county code.
    pub fn county(&self) -> &'static str {
        &self.code[..6]
    }

    /// Returns the nine-digit code of the township or subdistrict.
    pub fn township(&self) -> &'static str {
        &self.code[..9]
    }
}

/// All the communities, villages, townships, functional zones and counties that the simulation uses.
#[derive(Debug)]
pub struct Geography {
    communities: Vec<Locality>,
    villages: Vec<Locality>,
    townships: Vec<&'static str>,
    zones: Vec<&'static str>,
    counties: Vec<(&'static str, &'static str)>,
}

impl Geography {
    /// Parses the embedded list of administrative divisions into the counties, townships, urban communities, villages and
    /// functional zones that the simulator uses.
    pub fn load() -> Self {
        let mut places = Self {
            communities: Vec::new(),
            villages: Vec::new(),
            townships: Vec::new(),
            zones: Vec::new(),
            counties: Vec::new(),
        };
        let mut township_name = "";
        for line in DIVISIONS.lines().skip(1) {
            let fields: Vec<&'static str> = line.split(',').collect();
            let [code, level, name, _, kind, _] = fields[..] else { continue };
            if level == "4" {
                // The file lists a township before its villages.
                township_name = name;
            }
            match kind {
                "community" => places.communities.push(Locality { code, urban: true, name, township_name }),
                "village" => places.villages.push(Locality { code, urban: false, name, township_name }),
                "subdistrict" | "town" | "township" => places.townships.push(code),
                "functional-zone" => places.zones.push(&code[..6]),
                _ if level == "3" => places.counties.push((&code[..6], name)),
                _ => {}
            }
        }
        places
    }

    /// Returns each county's six-digit code and name, excluding functional zones (statistical areas such as development zones).
    pub fn counties(&self) -> &[(&'static str, &'static str)] {
        &self.counties
    }

    /// Iterates over all places where simulated persons can live: urban communities first and then villages, each in the order
    /// of the division list.
    pub fn all(&self) -> impl Iterator<Item = &Locality> {
        self.communities.iter().chain(&self.villages)
    }

    /// Picks an urban community or a village at random as a home. Both kinds are equally likely, and so are all places of one
    /// kind.
    pub fn home(&self, random: &mut Random) -> Locality {
        let list = if random.chance(5_000) { &self.communities } else { &self.villages };
        list[random.index(list.len())]
    }

    /// Picks a random functional zone, a statistical area whose code no real ID number has, to start a fictional ID number.
    /// Returns its index in `zones` and its six-digit code.
    pub fn zone(&self, random: &mut Random) -> (u32, &'static str) {
        let ordinal = random.index(self.zones.len());
        (u32::try_from(ordinal).unwrap_or(0), self.zones[ordinal])
    }

    /// Returns the index and code of the functional zone that the ID `number` starts with, or `None` if there is none. Twins
    /// are registered in the same zone.
    pub fn zone_of(&self, number: &str) -> Option<(u32, &'static str)> {
        let ordinal = self.zones.iter().position(|zone| number.starts_with(*zone))?;
        Some((u32::try_from(ordinal).unwrap_or(0), self.zones[ordinal]))
    }

    /// Returns the codes of up to `count` neighbouring townships for a simulated flood. They are a random consecutive run of
    /// the division list, whose order follows the map.
    pub fn neighbourhood(&self, count: usize, random: &mut Random) -> &[&'static str] {
        let count = count.min(self.townships.len());
        let start = random.index(self.townships.len() - count + 1);
        &self.townships[start..start + count]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loads_every_kind_of_place_from_the_division_file() {
        let places = Geography::load();
        assert_eq!(places.communities.len(), 1_987);
        assert_eq!(places.villages.len(), 9_308);
        assert_eq!(places.townships.len(), 913);
        assert_eq!(places.counties().len(), 60);
        let village = places.all().find(|place| place.code == "220102005200").unwrap();
        assert_eq!((village.name, village.township_name, village.urban), ("东安村委会", "长通街道办事处", false));
        assert!(places.zones.contains(&"220171"));
    }
}
