"""Texts of the licences of the libraries in the program: most of them ask to go with every copy."""

from pathlib import Path
from typing import Any

NAMES = ("licen", "copying", "copyright", "notice", "unlicense")


def texts(crate: Path) -> list[str]:
    """What a crate brings, in the order of the file names."""
    files = [path for path in crate.iterdir() if path.is_file() and path.name.lower().startswith(NAMES)]
    return [path.read_text(errors="replace").strip() for path in sorted(files)]


def collected(packages: list[dict[str, Any]]) -> str:
    """Each text once, below the crates that have it."""
    known: dict[str, tuple[str, list[str]]] = {}
    silent = []
    for package in packages:
        crate = f"{package['name']} {package['version']}"
        found = texts(Path(package["manifest_path"]).parent)
        for text in found:
            # The same text is wrapped and indented in many ways.
            known.setdefault(" ".join(text.split()), (text, []))[1].append(crate)
        if not found:
            silent.append(f"{crate}: {package['license']}")
    parts = [f"{', '.join(crates)}\n\n{text}\n" for text, crates in known.values()]
    parts.insert(0, "Crates that name their licence and bring no text:\n\n" + "\n".join(silent) + "\n")
    return f"\n{'-' * 80}\n\n".join(parts)
