"""Prepares one language of the manual for MkDocs.

Usage: stage.py en|zh FOLDER

The pages in docs/ are written to be read in the repository, with the Chinese ones beside the English ones. This script copies one
language to FOLDER/pages under the English file names, and writes FOLDER/mkdocs.yml.
"""

import json
import re
import shutil
import sys
import tomllib
from pathlib import Path

DOCS = Path(__file__).resolve().parents[2] / "docs"
CHINESE = ".zh-CN.md"


def convert(text: str, name: str) -> str:
    """Adapts the links, error code anchors and code block titles of a page to the site."""
    root = "../" * (name.count("/") + 1)
    text = re.sub(r"(?m)^\[中文\]\(.*\)$", f'<a href="{root}zh/{name}.html">中文</a>', text)
    text = re.sub(r"(?m)^\[English\]\(.*\)$", f'<a href="{root}en/{name}.html">English</a>', text)
    text = text.replace("/README.html", "/index.html").replace(CHINESE, ".md")
    # The site has no source files to link to.
    text = re.sub(rf"\[([^]]*)\]\({re.escape(root)}([^)]*)\)", r"\1 (`\2`)", text)
    text = re.sub(r"(?m)^(```\w+) (\S+)$", r'\1 title="\2"', text)
    if name == "errors":
        # The Chinese page is a table. As sections, each code is a search result of its own.
        text = re.sub(r"(?m)^\| (CH-\d+) \| (.*?) \| (.*) \|$", r"### \1 \2\n\n\3\n", text)
        text = re.sub(r"(?m)^\|.*\n", "", text)
        # Error messages and the console link to these anchors.
        text = re.sub(r"(?m)^### CH-(\d+) .*$", r"\g<0> {#ch-\1}", text)
    return text


def stage(language: str, folder: Path) -> None:
    pages = folder / "pages"
    shutil.copytree(DOCS / "images", pages / "images")
    shutil.copytree(DOCS / "design", pages / "design", ignore=shutil.ignore_patterns("*.md"))
    for path in [*DOCS.glob("*.md"), *DOCS.glob("reference/*.md")]:
        if path.name.endswith(CHINESE):
            continue
        name = path.relative_to(DOCS).as_posix().removesuffix(".md")
        translation = DOCS / f"{name}{CHINESE}"
        source = translation if language == "zh" and translation.exists() else path
        target = pages / f"{name}.md"
        target.parent.mkdir(exist_ok=True)
        target.write_text(convert(source.read_text("utf-8"), name), "utf-8")
    parts = tomllib.loads((DOCS / "navigation.toml").read_text("utf-8"))["part"]
    settings = {
        "INHERIT": str(DOCS / "mkdocs.yml"),
        "site_name": "civilhub",
        "docs_dir": "pages",
        "theme": {"language": language},
        "nav": [{part[language]: [f"{page}.md" for page in part["pages"]]} for part in parts],
    }
    (folder / "mkdocs.yml").write_text(json.dumps(settings, ensure_ascii=False), "utf-8")


if __name__ == "__main__":
    stage(sys.argv[1], Path(sys.argv[2]))
