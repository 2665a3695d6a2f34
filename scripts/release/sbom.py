#!/usr/bin/env python3
"""Writes what goes with a copy of the program: its bill of materials, `civilhub.cdx.json` (CycloneDX, of the locked dependency
graph, for this kind of machine), and the licences of the libraries in it, `licences.txt`.

Crates that only take part in the build (macros, build scripts) have the scope `excluded`: they are not in the program, but
whoever looks for a compromised crate looks for them too.
Usage: sbom.py FOLDER [FEATURES]
"""

import json
import subprocess
import sys
import tomllib
import uuid
from pathlib import Path
from typing import Any

import licences

Json = dict[str, Any]
ROOT = Path(__file__).resolve().parent.parent.parent


def cargo(*arguments: str) -> str:
    """What cargo prints; beside a folder `vendor` (scripts/release/vendor.sh) it needs no network."""
    command = ["cargo", *arguments, "--locked"]
    if (ROOT / "vendor").is_dir():
        command += ["--offline", "--config", 'source.crates-io.replace-with="vendored-sources"']
        command += ["--config", 'source.vendored-sources.directory="vendor"']
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, cwd=ROOT).stdout


def built(edges: str, features: str) -> set[str]:
    """Names and versions of the crates that edges of these kinds lead to. The graph of `cargo metadata` is no answer: it has
    the features of the tests, and with them crates that the program does without."""
    lines = cargo("tree", "--package", "civilhub", "--features", features, "--edges", edges, "--prefix", "none").splitlines()
    return {" ".join(line.split()[:2]) for line in lines if line}


def name(package: Json) -> str:
    return f"{package['name']} v{package['version']}"


def reference(package: Json) -> str:
    return f"pkg:cargo/{package['name']}@{package['version']}"


def component(package: Json, checksum: str | None) -> Json:
    """One crate; those of the registry have their address and the digest of the lock file."""
    described: Json = {"type": "library", "bom-ref": reference(package), "name": package["name"], "version": package["version"]}
    if package["license"]:
        # Older crates write `MIT/Apache-2.0`.
        described["licenses"] = [{"expression": package["license"].replace("/", " OR ")}]
    elif package["license_file"]:
        described["licenses"] = [{"license": {"name": package["license_file"]}}]
    if checksum:
        described["purl"] = reference(package)
        described["hashes"] = [{"alg": "SHA-256", "content": checksum}]
    if package["repository"]:
        described["externalReferences"] = [{"type": "vcs", "url": package["repository"]}]
    return described


def metadata(features: str) -> Json:
    """Licences, addresses and folders of the crates, and which needs which."""
    # Crates of other platforms need not be on this machine.
    platform = subprocess.run(["rustc", "--print", "host-tuple"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    graph = cargo("metadata", "--format-version", "1", "--features", features, "--filter-platform", platform)
    found: Json = json.loads(graph)
    return found


def bill(found: Json, linked: set[str], everything: set[str]) -> Json:
    """The document, of crates that are in the program and of all that it is built with."""
    lock = tomllib.loads((ROOT / "Cargo.lock").read_text())
    checksums = {name(package): package.get("checksum") for package in lock["package"]}
    packages = {package["id"]: package for package in found["packages"] if name(package) in everything}
    program = found["resolve"]["root"]

    components = []
    for key, package in sorted(packages.items()):
        if key != program:
            scope = "required" if name(package) in linked else "excluded"
            components.append(component(package, checksums[name(package)]) | {"scope": scope})
    dependencies = [
        {
            "ref": reference(packages[node["id"]]),
            "dependsOn": sorted({reference(packages[dep]) for dep in node["dependencies"] if dep in packages}),
        }
        for node in found["resolve"]["nodes"]
        if node["id"] in packages
    ]
    itself = component(packages[program], None) | {"type": "application"}
    content: Json = {"metadata": {"component": itself}, "components": components, "dependencies": dependencies}
    # Derived, so that the same sources give the same file.
    serial = uuid.uuid5(uuid.NAMESPACE_URL, json.dumps(content, sort_keys=True))
    return {"bomFormat": "CycloneDX", "specVersion": "1.5", "serialNumber": f"urn:uuid:{serial}", "version": 1} | content


def main(folder: Path, features: str = "") -> None:
    folder.mkdir(parents=True, exist_ok=True)
    linked, everything = built("normal,no-proc-macro", features), built("normal,build", features)
    found = metadata(features)
    text = json.dumps(bill(found, linked, everything), indent=1, ensure_ascii=False)
    (folder / "civilhub.cdx.json").write_text(text + "\n")
    others = [package for package in found["packages"] if package["source"] and name(package) in linked]
    (folder / "licences.txt").write_text(licences.collected(others))


if __name__ == "__main__":
    main(Path(sys.argv[1]), *sys.argv[2:])
