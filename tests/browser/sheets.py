"""Exported files as LibreOffice Calc shows them."""

import csv
import os
import re
import subprocess
import tempfile
from pathlib import Path

# Commas, quotes, UTF-8, and each cell as it is shown.
TEXT = "Text - txt - csv (StarCalc)"
SHOWN = f"csv:{TEXT}:44,34,76,1"
AGE = re.compile(r"\d+ (秒|分钟|小时|天)")


def opened(files):
    """The rows of each file, by its path."""
    out = {}
    with tempfile.TemporaryDirectory(prefix="civilhub-calc-") as folder:
        program = ["soffice", f"-env:UserInstallation=file://{folder}/profile", "--headless", "--norestore"]
        for end, options in [("xlsx", []), ("csv", [f"--infilter={TEXT}:44,34,76,1"])]:
            those = [file for file in files if file.suffix == f".{end}"]
            target = Path(folder) / end
            command = [*program, *options, "--convert-to", SHOWN, "--outdir", str(target), *map(str, those)]
            done = subprocess.run(command, capture_output=True, text=True, timeout=300, env=dict(os.environ, HOME=folder))
            for file in those:
                made = target / f"{file.stem}.csv"
                assert made.exists(), (file, done.stdout[-500:], done.stderr[-500:])
                with open(made, encoding="utf-8", newline="") as text:
                    out[file] = list(csv.reader(text))
    return out


def same(page, cell, end):
    """Whether a cell shows what stands on the page. A text file has numbers without commas, and an apostrophe before a text that would be read as something else."""
    page, cell = page.strip(), cell.strip()
    if page == cell or AGE.search(page) and AGE.search(cell):
        return True
    # A file of the audit log has the id where the page has a link.
    if page in ("服务对象", "数据记录") and cell.startswith(page + " "):
        return True
    if end != ".csv":
        return False
    if cell in ("'" + page, page + ":00"):
        return True
    plain = page.replace(",", "")
    try:
        # 100 % is shown as 100.00%.
        return plain.endswith("%") == cell.endswith("%") and float(plain.rstrip(" %")) == float(cell.rstrip("%")) and len(plain) <= 15
    except ValueError:
        return False
