"""The road of `make bench NAME=peers` as a user of FastStream builds it: a process that maps, one that checks, one that receives.

faststream_road.py map|check|receive     CIVILHUB_PEERS names the file with the referee's orders
"""

import asyncio
import gc
import hmac
import json
import os
import sys
import unicodedata
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import jsonschema_rs
import uvloop
from faststream import AckPolicy, FastStream
from faststream.exceptions import RejectMessage
from faststream.rabbit import Channel, RabbitBroker, RabbitQueue

Record = dict[str, str]

ORDERS: dict[str, Any] = json.loads(Path(os.environ["CIVILHUB_PEERS"]).read_text())
KEY: bytes = ORDERS["key"].encode()
# Messages under way, so that nobody waits for the broker.
WINDOW = 300

# Without types FastStream neither converts nor injects arguments: its fastest way.
broker = RabbitBroker(ORDERS["url"], default_channel=Channel(prefetch_count=WINDOW), apply_types=False, logger=None)
one, two, start, done = (RabbitQueue(name, declare=False) for name in ("one", "two", "start", "done"))


def line(n: int) -> Record:
    """As src/bench/pipeline.rs makes them, but some are worth nothing, which the schema refuses."""
    cents = 0 if n % ORDERS["wrong_every"] == 0 else 48_000
    account = f"6228650{n % ORDERS['persons']:011}0"
    return {"T": "D", "XH": f"{n:08}", "HM": "张伟", "ZHH": account, "JE": f"{cents:012}", "FHM": "    ", "SJ": "        "}


def mapped(row: Record, header: Record) -> Record:
    """What adapters/fund-payment/pay.vrl says."""
    batch, purpose, day = header["PCH"].strip(), header["YT"].strip(), header["RQ"]
    if purpose not in ORDERS["purposes"]:
        raise ValueError(f"unknown purpose {purpose}")
    account, cents = "".join(row["ZHH"].split()), int(row["JE"])
    record = {
        "payment_no": batch + row["XH"].strip().zfill(8),
        "batch_no": batch,
        "purpose": purpose,
        "period": header["NY"],
        "payee_ref": "account:" + hmac.digest(KEY, account.encode(), "sha256").hex(),
        "payee_name": unicodedata.normalize("NFKC", row["HM"]).strip(),
        "account_no": account,
        "amount": f"{cents // 100}.{cents % 100:02}",
        "status": "SENT",
        "sent_at": f"{day[:4]}-{day[4:6]}-{day[6:]}T00:00:00+08:00",
    }
    if bank := ORDERS["banks"].get(account[:6]):
        record["bank_code"] = bank
    return record


def step_map() -> None:
    onward = broker.publisher(one, persist=True)

    async def publish(numbers: Iterator[int]) -> None:
        for n in numbers:
            record = mapped(line(n), ORDERS["header"])
            await onward.publish(record, message_id=record["payment_no"])

    @broker.subscriber(start)
    async def begin(_: object) -> None:
        numbers = iter(range(ORDERS["records"]))
        await asyncio.gather(*(publish(numbers) for _ in range(WINDOW)))


def step_check() -> None:
    schema = jsonschema_rs.validator_for(ORDERS["schema"], validate_formats=True)
    onward = broker.publisher(two, persist=True)

    # FastStream acks once the handler has returned, which is after the confirm.
    @broker.subscriber(one, ack_policy=AckPolicy.REJECT_ON_ERROR)
    async def check(record: Record) -> None:
        if not schema.is_valid(record):
            raise RejectMessage
        await onward.publish(record, message_id=record["payment_no"])


def step_receive() -> None:
    seen: set[str] = set()
    received = 0

    @broker.subscriber(two, ack_policy=AckPolicy.REJECT_ON_ERROR)
    async def receive(record: Record) -> None:
        nonlocal received
        received += 1
        seen.add(record["payment_no"])
        if received >= ORDERS["good"]:
            await broker.publish({"received": received, "distinct": len(seen)}, done)


if __name__ == "__main__":
    # Nothing here is garbage in a ring, and looking for it takes a fifth of the time.
    gc.freeze()
    gc.set_threshold(100_000)
    {"map": step_map, "check": step_check, "receive": step_receive}[sys.argv[1]]()
    uvloop.run(FastStream(broker, logger=None).run())
