//! Scores matching results against the ground truth.

use std::{collections::HashMap, hash::Hash};

use serde::Serialize;

use super::People;

/// Pairwise quality metrics of a clustering.
#[derive(Debug, Clone, Serialize)]
pub struct Scores {
    pub precision: f64,
    pub recall: f64,
    pub f1: f64,
    /// Clusters that hold records of more than one person.
    pub mixed_clusters: usize,
    pub twin_pairs: usize,
    /// Pairs of twins who share a cluster.
    pub twins_merged: usize,
    pub namesake_pairs: usize,
    pub namesakes_merged: usize,
}

/// Measures how well person matching grouped the generated records, against the true person of each record. Returns precision,
/// recall and F1 over record pairs, and counts of wrong merges. `clusters[i]` is the group assigned to `people.entries[i]`.
pub fn score<C: Copy + Eq + Hash>(people: &People, clusters: &[C]) -> Scores {
    let mut members: HashMap<C, Vec<u64>> = HashMap::new();
    let mut truth: HashMap<u64, Vec<C>> = HashMap::new();
    let mut both: HashMap<(u64, C), u64> = HashMap::new();
    for (entry, cluster) in people.entries.iter().zip(clusters) {
        members.entry(*cluster).or_default().push(entry.person);
        truth.entry(entry.person).or_default().push(*cluster);
        *both.entry((entry.person, *cluster)).or_default() += 1;
    }
    let correct = pairs(both.values().copied());
    let precision = correct / pairs(members.values().map(|list| list.len() as u64)).max(1.0);
    let recall = correct / pairs(truth.values().map(|list| list.len() as u64)).max(1.0);
    let together = |(one, other): &&(u64, u64)| match (truth.get(one), truth.get(other)) {
        (Some(one), Some(other)) => one.iter().any(|cluster| other.contains(cluster)),
        _ => false,
    };
    let count_present =
        |pairs: &[(u64, u64)]| pairs.iter().filter(|(one, other)| truth.contains_key(one) && truth.contains_key(other)).count();
    Scores {
        precision,
        recall,
        f1: 2.0 * precision * recall / (precision + recall).max(f64::MIN_POSITIVE),
        mixed_clusters: members.values().filter(|list| list.iter().any(|person| *person != list[0])).count(),
        twin_pairs: count_present(&people.twins),
        twins_merged: people.twins.iter().filter(together).count(),
        namesake_pairs: count_present(&people.namesakes),
        namesakes_merged: people.namesakes.iter().filter(together).count(),
    }
}

/// Returns the similarity of two clusterings of the same records, as the F1 score over pairs of records that share a cluster.
/// Each slice gives every record's cluster, in the same order.
pub fn agreement<C: Copy + Eq + Hash>(one: &[C], other: &[C]) -> f64 {
    let (mut left, mut right, mut both) = (HashMap::new(), HashMap::new(), HashMap::new());
    for (one, other) in one.iter().zip(other) {
        *left.entry(*one).or_default() += 1;
        *right.entry(*other).or_default() += 1;
        *both.entry((*one, *other)).or_default() += 1;
    }
    2.0 * pairs(both.into_values()) / (pairs(left.into_values()) + pairs(right.into_values())).max(1.0)
}

#[allow(clippy::cast_precision_loss, reason = "counts of a benchmark are far below 2^53")]
fn pairs(sizes: impl Iterator<Item = u64>) -> f64 {
    sizes.map(|size| size * (size - 1) / 2).sum::<u64>() as f64
}
