"""One run of a peer over the road of `make bench NAME=peers`: fresh queues, its processes, one message that starts it, the counts."""

import asyncio
import json
import os
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from time import monotonic
from typing import Any

import aio_pika
from aio_pika.abc import AbstractChannel, AbstractQueue

# As the hub declares its own, in src/platform/bus/rabbit/topology.rs.
QUORUM: dict[str, Any] = {"x-queue-type": "quorum"}
WORK = QUORUM | {
    "x-dead-letter-exchange": "",
    "x-dead-letter-routing-key": "dead",
    "x-dead-letter-strategy": "at-least-once",
    "x-overflow": "reject-publish",
}
QUEUES = {"dead": QUORUM, "one": WORK, "two": WORK, "start": QUORUM, "done": QUORUM}
# Records a second; who is slower is not waited for.
SLOWEST = 200
# Ends a program together with this one.
TOGETHER = ["setpriv", "--pdeathsig", "TERM"]

Processes = Sequence[subprocess.Popen[bytes]]


@dataclass(frozen=True)
class Result:
    """What a contender took."""

    rate: float
    # User and system time of its processes.
    microseconds: float
    # What is wrong with its counts.
    wrong: str = ""


def cpu_seconds(processes: Processes) -> float:
    """Fields 14 and 15, counted from behind the name, which may hold spaces."""
    stats = [Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split() for process in processes]
    return sum(int(stat[11]) + int(stat[12]) for stat in stats) / os.sysconf("SC_CLK_TCK")


def alive(processes: Processes) -> None:
    if any(process.poll() is not None for process in processes):
        raise SystemExit("a process of a peer ended by itself")


async def waiting(channel: AbstractChannel, queue: str) -> int:
    return (await channel.declare_queue(queue, passive=True)).declaration_result.message_count or 0


async def listening(channel: AbstractChannel, processes: Processes) -> None:
    for name in ("two", "one", "start"):
        while not (await channel.declare_queue(name, passive=True)).declaration_result.consumer_count:
            alive(processes)
            await asyncio.sleep(0.1)


async def report(done: AbstractQueue, processes: Processes, seconds: float) -> dict[str, int]:
    """What the receiver says once it has as many as are good, and again of each one too many."""
    end = monotonic() + seconds
    while monotonic() < end:
        if message := await done.get(no_ack=True, fail=False):
            return dict(json.loads(message.body))
        alive(processes)
        await asyncio.sleep(0.02)
    return {}


async def run(orders: dict[str, Any], folder: Path, commands: list[list[str]]) -> Result:
    """Sends the payments of the orders through the processes that the commands start."""
    records, good = orders["records"], orders["good"]
    file = folder / "orders.json"
    file.write_text(json.dumps(orders))
    processes: list[subprocess.Popen[bytes]] = []
    async with await aio_pika.connect(orders["url"]) as connection:
        channel = await connection.channel()
        for name in QUEUES:
            await channel.queue_delete(name)
        queues = {name: await channel.declare_queue(name, durable=True, arguments=kind) for name, kind in QUEUES.items()}
        try:
            for command in commands:
                processes.append(subprocess.Popen([*TOGETHER, *command], env=os.environ | {"CIVILHUB_PEERS": str(file)}))
            await listening(channel, processes)
            cpu, began = cpu_seconds(processes), monotonic()
            await channel.default_exchange.publish(aio_pika.Message(b"{}"), "start")
            counts = await report(queues["done"], processes, 60 + records / SLOWEST)
            seconds, cpu = monotonic() - began, cpu_seconds(processes) - cpu
            # For the last acks, and for what comes twice.
            await asyncio.sleep(2)
        finally:
            for process in processes:
                process.terminate()
            for process in processes:
                process.wait()
        await asyncio.sleep(1)
        while more := await queues["done"].get(no_ack=True, fail=False):
            counts = json.loads(more.body)
        counts |= {"refused": await waiting(channel, "dead"), "left": await waiting(channel, "one") + await waiting(channel, "two")}
    expected = {"received": good, "distinct": good, "refused": records - good, "left": 0}
    return Result(records / seconds, cpu / records * 1e6, "" if counts == expected else f"{counts} instead of {expected}")
