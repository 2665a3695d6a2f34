#!/usr/bin/env python3
"""People whom `civilhub bench identity` does not know: other names, other registers, other faults, so that the linking rules are
not fitted to one simulator. Everybody is invented.

  scripts/bench/strangers.py write FOLDER [SEED] [PERSONS]         writes one file of records for each kind of register, and its truth
  scripts/bench/strangers.py check FOLDER CIVILHUB [OPTION...]     links every file and prints how well, whole and by group of persons
  scripts/bench/strangers.py missed FOLDER KIND [COUNT]            prints pairs that the last check got wrong, and counts the missed ones by cause

The kinds: `mixed` (all that follows), `spreadsheet` (numbers that went through a spreadsheet, dates in every form), `village` (no house
numbers, one telephone for everybody, many namesakes), `frontier` (Korean, Mongol and Uighur names, letters for characters),
`numberless` (no identity number at all), `name-and-number`, `name-birth-phone`, `newcomers` (foreigners, people from Hong Kong, Macao and
Taiwan, newborns under their mothers' names and numbers, foundlings), `shifted` (as `mixed`, and one record in a hundred has no birthday
and the number of the row above, mostly a relative's).
"""

import csv
import json
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterable
from itertools import combinations
from pathlib import Path
from typing import NamedTuple

from strangers_world import REGISTERS, World, check_digit


class Truth(NamedTuple):
    """Who a record speaks of, the groups of that person, with spaces between, and the records of that person that it hangs
    together with."""

    person: str
    groups: str
    part: str


def write(folder: Path, seed: int, persons: int) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for kind in REGISTERS:
        world = World(kind, seed, persons)
        groups, parts = world.groups(), world.parts()
        with open(folder / f"{kind}.ndjson", "w") as records, open(folder / f"{kind}.truth.csv", "w", newline="") as truth:
            rows = csv.writer(truth)
            rows.writerow(["record_id", "person", "groups", "part"])
            for number, (person, record) in enumerate(world.records):
                records.write(json.dumps({"record_id": f"r{number}", **record}, ensure_ascii=False) + "\n")
                rows.writerow([f"r{number}", person, groups[person], parts[number]])


def truth_of(path: Path) -> dict[str, Truth]:
    with open(path, newline="") as file:
        return {row["record_id"]: Truth(row["person"], row["groups"], row["part"]) for row in csv.DictReader(file)}


def clusters_of(path: Path) -> dict[str, str]:
    with open(path, newline="") as file:
        return {row["record_id"]: row["cluster_id"] for row in csv.DictReader(file)}


def pairs(names: Iterable[object]) -> int:
    """How many pairs have one name."""
    return sum(size * (size - 1) // 2 for size in Counter(names).values())


class Pairs(NamedTuple):
    """Pairs of records that are one person's, that were found, and that are both."""

    true: int
    found: int
    both: int

    @classmethod
    def of(cls, truth: dict[str, Truth], found: dict[str, str], records: Iterable[str]) -> "Pairs":
        known = list(records)
        return cls(pairs(truth[record].person for record in known), pairs(found[record] for record in known),
                   pairs((truth[record].person, found[record]) for record in known))

    def without(self, others: "Pairs") -> "Pairs":
        return Pairs(self.true - others.true, self.found - others.found, self.both - others.both)

    def __str__(self) -> str:
        precision, recall = self.both / max(self.found, 1), self.both / max(self.true, 1)
        f1 = 2 * precision * recall / max(precision + recall, 1e-9)
        return f"precision {precision:.5f}  recall {recall:.5f}  F1 {f1:.5f}  pairs {self.true}"


def findable(truth: dict[str, Truth], whole: Pairs) -> str:
    """The best recall that anybody could reach who does not take every name for one person."""
    known = pairs(one.part for one in truth.values())
    return f"of all pairs {100 * known / max(whole.true, 1):.2f} % hang together by more than a name, sex and county"


def asked(path: Path, truth: dict[str, Truth]) -> str:
    """Questions in a hundred records, and how many of them are about one person."""
    questions = [json.loads(line) for line in path.read_text().splitlines()]
    reasons: Counter[str] = Counter()
    right: Counter[str] = Counter()
    for question in questions:
        people = [{truth[record].person for record in question[side]} for side in ("records", "other")]
        reasons[question["reason"]] += 1
        right[question["reason"]] += bool(people[0] & people[1])
    shares = ", ".join(f"{reason} {right[reason]}/{count}" for reason, count in reasons.most_common())
    return f"asked of a human {100 * len(questions) / len(truth):.2f} %: {shares}"


def answered(path: Path, truth: dict[str, Truth], found: dict[str, str]) -> str:
    """How well it stands when a human has answered every question rightly."""
    joined: dict[str, str] = {}

    def root(cluster: str) -> str:
        while cluster in joined:
            cluster = joined[cluster]
        return cluster

    for question in map(json.loads, path.read_text().splitlines()):
        one, other = question["records"][0], question["other"][0]
        if truth[one].person == truth[other].person and root(found[one]) != root(found[other]):
            joined[root(found[one])] = root(found[other])
    return f"with the questions answered: {Pairs.of(truth, {record: root(cluster) for record, cluster in found.items()}, truth)}"


def check(folder: Path, civilhub: str, options: list[str]) -> None:
    sums: dict[str, Pairs] = {}
    for path in sorted(folder.glob("*.ndjson")):
        clusters, review = path.with_suffix(".clusters.csv"), path.with_suffix(".review")
        command = [civilhub, "identity", "match", "--input", path, "--output", clusters, "--review", review, *options]
        subprocess.run(command, check=True, stderr=subprocess.DEVNULL)
        truth, found = truth_of(path.with_suffix(".truth.csv")), clusters_of(clusters)
        whole = Pairs.of(truth, found, truth)
        lines = findable(truth, whole), asked(review, truth), answered(review, truth, found)
        print(f"{path.stem:18} {whole}", *lines, sep=f"\n{'':19}", flush=True)
        for group in sorted({group for one in truth.values() for group in one.groups.split()}):
            # A pair counts for a group when one of its records does.
            others = Pairs.of(truth, found, (record for record, one in truth.items() if group not in one.groups.split()))
            part = whole.without(others)
            sums[group] = Pairs(*(one + other for one, other in zip(part, sums.get(group, Pairs(0, 0, 0)), strict=True)))
    for group, part in sums.items():
        print(f"  {group:16} {part if part.true or part.found else 'no two records of one person, and none joined'}")


def valid_numbers(records: Iterable[dict[str, object]]) -> set[str]:
    """Those that no spreadsheet has cut, as fifteen digits."""
    texts = [re.sub(r"[\s']", "", str(record.get("id_number") or "")).upper() for record in records]
    whole = (text for text in texts if re.fullmatch(r"\d{17}[\dX]", text) and check_digit(text[:17]) == text[17])
    return {text[:6] + text[8:17] for text in whole if not text.endswith("000")} | {text for text in texts if re.fullmatch(r"\d{15}", text)}


def names(records: Iterable[dict[str, object]]) -> set[str]:
    return {re.sub(r"\(户主\)|[\s·.•,]", "", str(record["name"])).upper() for record in records}


def causes(truth: dict[str, Truth], found: dict[str, str], records: dict[str, dict[str, object]]) -> Counter[str]:
    """Missed pairs, by the first thing that keeps the two clusters of a person apart."""
    clusters: dict[str, dict[str, list[str]]] = {}
    for record, one in truth.items():
        clusters.setdefault(one.person, {}).setdefault(found[record], []).append(record)
    counts: Counter[str] = Counter()
    for one, other in (two for own in clusters.values() for two in combinations(own.values(), 2)):
        left, right = ([records[record] for record in side] for side in (one, other))
        numbers = valid_numbers(left), valid_numbers(right)
        if {truth[record].part for record in one}.isdisjoint(truth[record].part for record in other):
            cause = "nothing in common but name, sex and county"
        elif all(numbers) and numbers[0].isdisjoint(numbers[1]):
            cause = "two valid numbers"
        elif numbers[0].isdisjoint(numbers[1]) and names(left).isdisjoint(names(right)):
            cause = "another name, and no number in common"
        else:
            cause = "other causes"
        counts[cause] += len(one) * len(other)
    return counts


def missed(folder: Path, kind: str, count: int) -> None:
    """Records that were joined wrongly, then such as were not found."""
    truth, found = truth_of(folder / f"{kind}.truth.csv"), clusters_of(folder / f"{kind}.clusters.csv")
    lines = [json.loads(line) for line in (folder / f"{kind}.ndjson").read_text().splitlines()]
    records = {line.pop("record_id"): line for line in lines}
    whole = Pairs.of(truth, found, truth)
    print(f"of {whole.true} true pairs {whole.true - whole.both} are missed")
    print(*(f"  {count:6} {cause}" for cause, count in causes(truth, found, records).most_common()), sep="\n")
    for title, one, other in [("joined", found, {id: it.person for id, it in truth.items()}),
                              ("parted", {id: it.person for id, it in truth.items()}, found)]:
        members: dict[str, list[str]] = {}
        for record in records:
            members.setdefault(one[record], []).append(record)
        wrong = [group for group in members.values() if len({other[record] for record in group}) > 1]
        print(f"{title}: {len(wrong)}")
        for group in wrong[:count]:
            print(*(f"  {other[record]:>8} {json.dumps(records[record], ensure_ascii=False)}" for record in sorted(group, key=other.get)), "", sep="\n")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["write", folder, *rest]:
            seed, persons = (int(text) for text in (rest + ["1", "10000"][len(rest):]))
            write(Path(folder), seed, persons)
        case ["check", folder, civilhub, *options]:
            check(Path(folder), civilhub, options)
        case ["missed", folder, kind, *rest]:
            missed(Path(folder), kind, int((rest + ["20"])[0]))
        case _:
            sys.exit(__doc__)
