"""What every contender of `make bench NAME=peers` gets: the address of the broker, the payments, the code lists and the schema."""

import csv
import json
import tomllib
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[3]
PERSONS = 10_000
WRONG_EVERY = 200


def plain(part: Any, codes: dict[str, list[str]]) -> Any:
    """The schema without what only the hub knows: references to another file and names of code lists."""
    if isinstance(part, list):
        return [plain(item, codes) for item in part]
    if not isinstance(part, dict):
        return part
    here = {key: plain(value, codes) for key, value in part.items() if not key.startswith("x-") and key != "$id"}
    if "x-codes" in part:
        here["enum"] = codes[part["x-codes"]]
    if "$ref" in part:
        here["$ref"] = part["$ref"].removeprefix("../common/v1.json")
    return here


def orders(url: str, records: int) -> dict[str, Any]:
    lists = json.loads((ROOT / "config/codes/code_lists.json").read_text())
    codes = {name: [entry["code"] for entry in table["codes"]] for name, table in lists.items()}
    with (ROOT / "config/codes/bank_codes.csv").open(newline="") as file:
        codes["bank_codes"] = [entry["code"] for entry in csv.DictReader(file)]
    schema, common = (json.loads((ROOT / f"schemas/{name}/v1.json").read_text()) for name in ("assistance-payment", "common"))
    return {
        "url": url,
        "records": records,
        "good": records - len(range(0, records, WRONG_EVERY)),
        "wrong_every": WRONG_EVERY,
        "persons": PERSONS,
        "key": "a secret of thirty-two characters",
        # As in src/bench/pipeline.rs.
        "header": {
            "T": "H",
            "PCH": "220105UD20170701",
            "YT": "UD ",
            "NY": "201707",
            "ZBS": "00000001",
            "ZJE": "00000000048000",
            "RQ": "20170710",
        },
        "purposes": codes["payment_purpose"],
        "banks": tomllib.loads((ROOT / "adapters/fund-payment/adapter.toml").read_text())["codes"]["card_bin"],
        "schema": plain(schema, codes) | {"$defs": plain(common["$defs"], codes)},
    }
