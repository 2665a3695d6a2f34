//! Writes the results of identity matching to files. They contain only ids, comparison levels and weights, never record
//! values.

use std::{
    borrow::Cow,
    fs::File,
    io::{self, BufWriter, ErrorKind, StdoutLock, Write},
    path::{Path, PathBuf},
};

use serde_json::{Value, json};

use super::fault;
use files::durable::is_same_file;
use identity::{
    index::explain::explain_review,
    linkage::{MatchMethod, RawRecord, batch::Clusters, score::Score},
};
use model::china::text::is_formula;

/// The column headers of the cluster CSV.
pub(super) const CLUSTERS: [&str; 2] = ["record_id", "cluster_id"];

/// A standard output writer that ignores a broken pipe (`| head`), so that the other output files are still written.
struct PipeTolerantStdout(StdoutLock<'static>);

impl Write for PipeTolerantStdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.0.write(bytes) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(bytes.len()),
            done => done,
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self.0.flush() {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
            done => done,
        }
    }
}

/// A file that syncs on flush. A network share reports a full disk only on sync or close, and errors on close are lost.
struct SyncedFile(File);

impl Write for SyncedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        match self.0.sync_data() {
            // Pipes and devices cannot be synced.
            Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
            done => done,
        }
    }
}

/// Creates the output file, or opens standard output for `-`.
fn open(path: &Path) -> anyhow::Result<Box<dyn Write>> {
    Ok(match path.to_str() {
        Some("-") => Box::new(BufWriter::new(PipeTolerantStdout(io::stdout().lock()))),
        _ => Box::new(BufWriter::new(SyncedFile(File::create(path).map_err(|error| fault(path, &error))?))),
    })
}

/// Returns whether two paths refer to the same regular file. `-` never matches.
pub(super) fn is_same(one: &Path, other: &Path) -> bool {
    let file = |path: &Path| path.metadata().ok().filter(|file| file.is_file() && path != Path::new("-"));
    file(one).zip(file(other)).is_some_and(|(one, other)| is_same_file(&one, &other))
}

/// Returns whether two paths refer to the same file, even if it does not exist yet.
pub(super) fn will_be_same(one: &Path, other: &Path) -> bool {
    let resolved = |path: &Path| {
        let new = std::path::absolute(path).ok().filter(|absolute| !absolute.exists() && path != Path::new("-"))?;
        Some(new.parent()?.canonicalize().ok()?.join(new.file_name()?))
    };
    is_same(one, other) || resolved(one).is_some_and(|one| resolved(other) == Some(one))
}

/// Returns the path of the file that `--explain` writes: `<output>.explain.ndjson`, or `explain.ndjson` if the output is `-`
/// (standard output).
pub(super) fn explanations_beside(output: &Path) -> PathBuf {
    match output.to_str() {
        Some("-") => PathBuf::from("explain.ndjson"),
        _ => PathBuf::from(format!("{}.explain.ndjson", output.display())),
    }
}

pub(super) fn text(path: &Path, text: &str) -> anyhow::Result<()> {
    let mut out = open(path)?;
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(|error| fault(path, &error))?;
    Ok(())
}

/// Writes a CSV file with one `record_id,cluster_id` row per input record, in input order. Records that were matched to the
/// same person share a cluster id.
pub(super) fn clusters(path: &Path, raws: &[RawRecord], clusters: &Clusters) -> anyhow::Result<()> {
    let pairs = raws.iter().zip(clusters.ids(raws)).map(|(raw, cluster)| [raw.id.as_str(), cluster]);
    rows(path, CLUSTERS, pairs)
}

/// Writes a CSV file with a header.
pub(super) fn rows<const N: usize, T: AsRef<str>>(
    path: &Path,
    header: [&str; N],
    rows: impl Iterator<Item = [T; N]>,
) -> anyhow::Result<()> {
    let mut out = csv::Writer::from_writer(open(path)?);
    out.write_record(header)?;
    for row in rows {
        out.write_record(row.iter().map(|text| escape_formula(text.as_ref())))?;
    }
    out.flush().map_err(|error| fault(path, &error))?;
    Ok(())
}

/// Prefixes an apostrophe to an id that a spreadsheet would evaluate as a formula. `'=1` gets a second apostrophe, so that it
/// stays distinct from an escaped `=1`.
fn escape_formula(text: &str) -> Cow<'_, [u8]> {
    if is_formula(text.trim_start_matches('\'')) && text.parse::<i64>().is_err() {
        Cow::Owned(format!("'{text}").into_bytes())
    } else {
        Cow::Borrowed(text.as_bytes())
    }
}

/// Writes one JSON line to `path` for each pair of persons that matching left for manual review. A line has the reason, the ids
/// of both persons' records, and how strongly each field speaks for or against a match.
pub(super) fn questions(path: &Path, raws: &[RawRecord], clusters: &Clusters) -> anyhow::Result<()> {
    let members = clusters.members();
    let ids = |person: u32| -> Vec<&str> {
        members.get(&person).into_iter().flatten().map(|record| raws[*record].id.as_str()).collect()
    };
    let lines = clusters.engine.questions.iter().map(|question| {
        let (left, right) = (ids(question.person), ids(question.other));
        let (reason, weighed) = (question.reason.as_str(), clusters.engine.scorer.explain(&question.score));
        let why = explain_review(reason, weighed.iter().map(|(field, level, bits)| (field.as_str(), *level, *bits > 0.0)));
        json!({"reason": reason, "why": why, "bits": bits(question.score.bits), "records": left, "other": right,
            "fields": fields(clusters, &question.score)})
    });
    self::lines(path, lines)
}

/// Writes the explanation file that accompanies `output`, with one JSON line per record that says how it was matched to its
/// person: by resident ID number, by weighted field evidence, or as a new person.
pub(super) fn explanations(output: &Path, raws: &[RawRecord], clusters: &Clusters) -> anyhow::Result<()> {
    let path = explanations_beside(output);
    let ids = clusters.ids(raws);
    let lines = raws.iter().zip(&clusters.linked).zip(ids).map(|((raw, linked), cluster)| {
        let method = match linked.method {
            MatchMethod::Number => "number",
            MatchMethod::Evidence => "evidence",
            MatchMethod::New => "new",
        };
        let score = linked.score.as_ref().filter(|_| linked.method == MatchMethod::Evidence);
        json!({"record_id": raw.id, "cluster_id": cluster, "way": method, "bits": score.map(|score| bits(score.bits)),
            "fields": score.map(|score| fields(clusters, score))})
    });
    self::lines(&path, lines)
}

fn fields(clusters: &Clusters, score: &Score) -> Vec<Value> {
    let fields = clusters.engine.scorer.explain(score).into_iter();
    fields.map(|(field, level, weight)| json!({"field": field, "level": level, "bits": bits(weight)})).collect()
}

/// Rounds a person matching weight, measured in bits of evidence, to one decimal place.
fn bits(bits: f32) -> f64 {
    (f64::from(bits) * 10.0).round() / 10.0
}

/// Writes an NDJSON file.
pub(super) fn lines(path: &Path, lines: impl Iterator<Item = Value>) -> anyhow::Result<()> {
    let mut out = open(path)?;
    for line in lines {
        writeln!(out, "{line}").map_err(|error| fault(path, &error))?;
    }
    out.flush().map_err(|error| fault(path, &error))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_an_id_that_looks_like_a_formula() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("clusters.csv");
        rows(&path, CLUSTERS, [["=1+1", "'=1+1"], ["-7", "'a"]].into_iter()).unwrap();
        assert_eq!(std::fs::read_to_string(path).unwrap(), "record_id,cluster_id\n'=1+1,''=1+1\n-7,'a\n");
    }

    #[test]
    fn recognises_the_input_file_through_a_symlink() {
        let folder = tempfile::tempdir().unwrap();
        let [input, link, new] = ["input", "link", "new"].map(|name| folder.path().join(name));
        std::fs::write(&input, "").unwrap();
        std::os::unix::fs::symlink(&input, &link).unwrap();
        assert!(is_same(&input, &link) && !is_same(&input, &new) && !is_same(Path::new("-"), Path::new("-")));
    }

    #[test]
    fn writes_to_a_file_that_cannot_be_synced() {
        text(Path::new("/dev/null"), "x").unwrap();
    }
}
