"""Sends the same payments through the hub and its peers, one after the other, and prints what each took. Exit code 1 if a count is wrong.

referee.py URL FOLDER     FOLDER has the packages and the settings of Node-RED; scripts/bench/peers.sh says what the variables mean
"""

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path
from statistics import median

from orders import PERSONS, ROOT, orders
from race import TOGETHER, Result, run

HERE = Path(__file__).parent


def civilhub(url: str, records: int) -> Result:
    """Its own benchmark fails when a row is refused, and ends when the last receipt is in the ledger."""
    sizes = ["--records", str(records), "--persons", str(PERSONS)]
    command = [*TOGETHER, os.environ["CIVILHUB_BIN"], "bench", "pipeline", *sizes, "--amqp", url, "--output", "json"]
    answer = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE)
    if answer.returncode:
        return Result(0, 0, f"exit code {answer.returncode}")
    hub = next(pair["hub"] for pair in json.loads(answer.stdout) if pair["bus"] == "rabbitmq")
    return Result(hub["rate"], hub["cpu_seconds_per_million"], "" if hub["records"] == records else f"{hub['records']} records")


def node_red(folder: Path) -> list[str]:
    """One instance has all three flows: one for each is no faster where the broker takes the other core."""
    program, settings, home = folder / "node_modules/node-red/red.js", folder / "settings.ts", folder / "home"
    return ["node", str(program), "--settings", str(settings), "--userDir", str(home), str(HERE / "flows.json")]


def shown(values: list[float]) -> str:
    """The median, and how far the rounds lie apart."""
    spread = f" ({min(values):,.0f} to {max(values):,.0f})" if len(values) > 1 else ""
    return f"{median(values):,.0f}{spread}"


async def main() -> int:
    url, folder = sys.argv[1], Path(sys.argv[2])
    records, rounds = int(os.environ["CIVILHUB_RECORDS"]), int(os.environ["CIVILHUB_ROUNDS"])
    peers = {
        "Node-RED": [node_red(folder)],
        "FastStream": [[sys.executable, str(HERE / "faststream_road.py"), step] for step in ("receive", "check", "map")],
    }
    results: dict[str, list[Result]] = {name: [] for name in ("civilhub", *peers)}
    for _ in range(rounds):
        results["civilhub"].append(civilhub(url, records))
        for name, commands in peers.items():
            results[name].append(await run(orders(url, records), folder, commands))
    print(f"{records:,} records, rounds: {rounds}\n\n| | records/s | CPU µs a record |\n|---|---|---|")
    for name, each in results.items():
        print(f"| {name} | {shown([one.rate for one in each])} | {shown([one.microseconds for one in each])} |")
    wrong = [f"{name}: {one.wrong}" for name, each in results.items() for one in each if one.wrong]
    print("\n".join(["", *wrong]) if wrong else "\nevery count is right")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
