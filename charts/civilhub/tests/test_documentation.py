"""docs/kubernetes.md as it stands there: its values are checked by its commands, and what they deploy delivers a first record."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import yaml
from render import CHART, SOURCES, parse, render

sys.path.insert(0, str(SOURCES / "scripts/chart"))
import chart_pod  # noqa: E402

BINARY = os.environ.get("CIVILHUB_BIN") or None
BLOCKS = re.findall(r"^```(\w*)\n(.*?)^```", (SOURCES / "docs/kubernetes.md").read_text(), re.S | re.M)


def block(language: str, part: str) -> str:
    """The first block of the page that has a text in it."""
    return next(text for kind, text in BLOCKS if kind == language and part in text)


class Values(unittest.TestCase):
    def test_every_piece_of_values_is_taken(self) -> None:
        known = yaml.safe_load((CHART / "values.yaml").read_text()).keys()
        pieces = [text for kind, text in BLOCKS if kind == "yaml" and yaml.safe_load(text).keys() <= known and "systems:" not in text]
        self.assertGreater(len(pieces), 2)
        for piece in pieces:
            with self.subTest(piece=piece):
                self.assertNotEqual(render("minimal", values=piece), render("minimal"))


@unittest.skipUnless(BINARY, "CIVILHUB_BIN is not set")
class Documentation(unittest.TestCase):
    def setUp(self) -> None:
        """A checkout with the program built, and `helm` and `python3` as the tests have them."""
        folder = tempfile.TemporaryDirectory(prefix="chart-page-")
        self.addCleanup(folder.cleanup)
        self.home = Path(folder.name)
        for name in ("charts", "config", "scripts"):
            (self.home / name).symlink_to(SOURCES / name)
        programs = self.home / "programs"
        for path in (programs, self.home / "target/release"):
            path.mkdir(parents=True)
        (self.home / "target/release/civilhub").symlink_to(BINARY)
        (programs / "helm").symlink_to(shutil.which(os.environ.get("HELM", "helm")))
        self.path = f"{programs}:{Path(sys.executable).parent}:{os.environ['PATH']}"
        (self.home / "hub-values.yaml").write_text(block("yaml", "systems:"))

    def bash(self, script: str) -> str:
        environment = {**os.environ, "PATH": self.path}
        done = subprocess.run(["bash", "-e"], input=script, cwd=self.home, env=environment, capture_output=True, text=True, timeout=120)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_the_values_are_good_and_the_first_record_arrives(self) -> None:
        self.bash(block("sh", "mkdir -p partners"))
        told = self.bash(block("sh", "scripts/chart/chart_config.py"))
        self.assertEqual(told.strip(), "good: 5 pods", "neither a fault nor a dataset without a receiver")
        manifests = parse((self.home / "hub.yaml").read_text())
        pod = next(p for p in (chart_pod.Pod(m, manifests) for m in manifests if m["kind"] == "Deployment") if p.role == "adapters")
        chart_pod.lay_out(pod, self.home / "pod", SOURCES)
        self.assertEqual(self.books(pod, "hh.170703.dbf", "funeral/HH170703.DBF"), {"received": 3, "delivered": 3}, "none is set aside")

    def books(self, pod: chart_pod.Pod, sample: str, name: str) -> dict[str, int]:
        """What became of the records of a dropped file, in one process with a bus and a store of its own."""
        root = self.home / "pod"
        alone = {"BUS__KIND": "embedded", "BUS__URL": "", "STORE__URL": "", "HUB__SYSTEMS": name.split("/")[0], "HTTP__LISTEN": "127.0.0.1:0"}
        environment = {**chart_pod.environment(pod, root), **{f"CIVILHUB__{key}": value for key, value in alone.items()}}
        dropped = root / "var/lib/civilhub/inbox" / name
        dropped.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(SOURCES / "adapters" / name.split("/")[0] / "samples" / sample, dropped)
        for arguments in (["serve", "--once"], ["books", "-o", "json"]):
            done = subprocess.run([BINARY, *arguments], cwd=root, env=environment, capture_output=True, text=True, timeout=120)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        row = json.loads(done.stdout)["rows"][0]
        return {state: number for state, number in row.items() if isinstance(number, int) and number}


if __name__ == "__main__":
    unittest.main()
