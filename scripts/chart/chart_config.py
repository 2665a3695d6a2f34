#!/usr/bin/env python3
"""Checks the configuration that rendered manifests mount: what a pod would see is laid out in a folder, and `civilhub check`
reads it there. Then what only manifests and files together can show:

- every ${NAME} of a connected adapter and of a partner has a variable in the pods that need it, every file that is named is mounted;
- the network is open to each webhook partner, and to no other address than its file allows;
- there are no more routers than partitions;
- archive, lake and drop folders lie on volumes that outlast a pod.

Datasets that no partner receives are told as a note: their records would be set aside.

Usage: helm template … | chart_config.py --civilhub BINARY [--sources FOLDER]      exit code 1 if anything is wrong
"""

import argparse
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import yaml

from chart_partners import missing_of_partners, openings, partner_files, unclaimed
from chart_pod import SHARE, UNKNOWN, Manifest, Pod, Wrong, environment, lay_out, missing, moved, names, read

# The loader in C where there is one: the same, and ten times as fast.
LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
# Where the lake lies without a `lake.url`.
LAKE = "/var/lib/civilhub/lake"
# The default of `bus.partitions` on RabbitMQ, which the chart always uses.
RABBITMQ_PARTITIONS = 16


def check(pod: Pod, root: Path, binary: str) -> Iterator[str]:
    variables = {"PATH": os.environ["PATH"], **environment(pod, root)}
    run = subprocess.run([binary, "check"], cwd=root / SHARE[1:], env=variables, capture_output=True, text=True, timeout=120)
    if run.returncode:
        yield f"{pod.name}: civilhub check: " + (run.stdout + run.stderr).replace(str(root), "").strip()


def layers(pod: Pod, root: Path, sources: Path) -> list[Manifest]:
    """The built-in configuration and the file of the pod."""
    files = [sources / "config/civilhub.toml", Path(moved(pod.variables(), root)["CIVILHUB_CONFIG"])]
    return [read(file) for file in files if file.exists()]


def credentials(pod: Pod, root: Path, manifests: list[Manifest], sources: Path) -> Iterator[str]:
    """Whether what the files ask for is there, in the roles that read it."""
    variables, file = pod.variables(), layers(pod, root, sources)[-1]
    given = set(variables) | set(file.get("env", {}))
    for slug in variables["CIVILHUB__HUB__SYSTEMS"].split(","):
        adapter = root / SHARE[1:] / "adapters" / slug / "adapter.toml"
        if not adapter.exists():
            yield f"there is no adapter `{slug}`"
            continue
        push = read(adapter).get("source", {}).get("kind") == "http_push"
        if pod.role == "adapters" or (pod.role == "api" and push):
            hint = "set `push: true`" if pod.role == "api" else "see `credentials` of the system"
            yield from missing(adapter, names(adapter)[0] - given, root, hint)
    yield from missing_of_partners(pod, root, manifests, given, file.get("hub", {}).get("partners", []))


def routers(pod: Pod, root: Path, manifests: list[Manifest], sources: Path) -> Iterator[str]:
    """A partition has one active router: more routers than partitions stand idle for ever."""
    _built_in, *files = layers(pod, root, sources)
    partitions = next((file.get("bus", {}).get("partitions") for file in files), None) or RABBITMQ_PARTITIONS
    most = 0
    for manifest in manifests:
        spec = manifest.get("spec") or {}
        target = spec.get("scaleTargetRef", {}).get("name", manifest["metadata"]["name"])
        if target.endswith("-router"):
            most = max(most, spec.get("replicas", 0), spec.get("maxReplicas", 0), spec.get("maxReplicaCount", 0))
    if most > partitions:
        yield f"up to {most} routers, but `bus.partitions` is {partitions}: the others would never work"


def fleeting(pod: Pod, root: Path, sources: Path) -> Iterator[str]:
    """Places that the settings name for what must stay, and that would go with the pod."""
    for section, key, role in [("retention", "archive", "deliver"), ("lake", "url", "deliver"), ("paths", "inbox", "adapters")]:
        written = layers(pod, root, sources)[-1].get(section, {}).get(key, "")
        place = pod.variables().get(f"CIVILHUB__{section}__{key}".upper(), written).removeprefix("file://")
        if pod.role == role and place not in ("", UNKNOWN) and "://" not in place and not pod.keeps(place):
            yield f"{pod.name}: `{section}.{key}` is on no volume that outlasts the pod: see `extraVolumes`"
        if pod.role == role and section == "lake" and not place and not pod.keeps(LAKE):
            if any(read(file).get("transport", {}).get("kind") == "lake" for file in partner_files(pod, root)):
                yield f"{pod.name}: the lake is on no volume that outlasts the pod: see `deliver.lake`"
    section = {"deliver": "transport", "exchange": "query"}.get(pod.role)
    for file in partner_files(pod, root) if section else []:
        address = str(read(file).get(section, {}).get("url", ""))
        if address.startswith("file:///") and not pod.keeps(address.removeprefix("file://")):
            yield f"{pod.name}: the folder of `{file.stem}` is on no volume that outlasts the pod: see `extraVolumes`"


class Report(NamedTuple):
    """What was found in one release."""

    faults: list[str]
    notes: list[str]
    pods: int


def examine(manifests: list[Manifest], binary: str | None, sources: Path) -> Report:
    pods = [Pod(m, manifests) for m in manifests if m["kind"] == "Deployment"]
    pods = [pod for pod in pods if pod.container]
    faults: list[str] = []
    notes: list[str] = []
    lacks: dict[str, list[str]] = {}
    for pod in pods:
        with tempfile.TemporaryDirectory(prefix="chart-config-") as folder:
            root = Path(folder)
            try:
                lay_out(pod, root, sources)
                # The files are the same in every role: one reading is enough.
                if binary and pod.role == "adapters":
                    faults.extend(check(pod, root, binary))
                for lack in credentials(pod, root, manifests, sources):
                    lacks.setdefault(lack, []).append(pod.name)
                faults.extend(fleeting(pod, root, sources))
                if pod.role == "deliver":
                    faults.extend(openings(pod, root, manifests))
                if pod.role == "router":
                    faults.extend(routers(pod, root, manifests, sources))
                    notes.extend(unclaimed(pod, root))
            except Wrong as wrong:
                faults.append(str(wrong))
    faults.extend(f"{', '.join(where)}: {lack}" for lack, where in lacks.items())
    return Report(list(dict.fromkeys(faults)), notes, len(pods))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--civilhub", type=Path, help="the program; without it the files are compared only")
    parser.add_argument("--sources", type=Path, default=Path(__file__).resolve().parent.parent.parent)
    options = parser.parse_args()
    if options.civilhub and not options.civilhub.is_file():
        parser.error(f"there is no program {options.civilhub}")
    manifests = [manifest for manifest in yaml.load_all(sys.stdin, LOADER) if manifest]
    # The program runs in the folder of a pod, where a relative path would lead nowhere.
    report = examine(manifests, str(options.civilhub.resolve()) if options.civilhub else None, options.sources.resolve())
    for note in report.notes:
        print(f"note: {note}", file=sys.stderr)
    print("\n".join(report.faults) or f"good: {report.pods} pods")
    sys.exit(1 if report.faults else 0)


if __name__ == "__main__":
    main()
