"""A demo of the hub for the browser: its process, its accounts, its commands."""

import base64
import csv
import hashlib
import hmac
import json
import os
import re
import shutil
import signal
import socket
import sqlite3
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable
from datetime import date, timedelta
from functools import partial
from pathlib import Path
from typing import Any

from provider import CLIENT, SECRET

PROGRAM = str(Path(os.environ["CIVILHUB_BIN"]).resolve())
PASSWORD = "a password of the browser suite"
PERSONS = os.environ.get("CIVILHUB_BROWSER_PERSONS", "300")


def code(secret, now=None):
    """The six digits of RFC 6238."""
    key = base64.b32decode(secret + "=" * (-len(secret) % 8))
    mac = hmac.new(key, struct.pack(">q", int(now or time.time()) // 30), hashlib.sha1).digest()
    at = mac[19] & 15
    return "%06d" % ((struct.unpack(">I", mac[at : at + 4])[0] & 0x7FFFFFFF) % 1_000_000)


class Hub:
    """`civilhub demo` in a folder of its own, with a provider of logins."""

    def __init__(self, provider):
        self.provider = provider
        self.folder = tempfile.TemporaryDirectory(prefix="civilhub-browser-")
        self.data = Path(self.folder.name) / "demo"
        self.log = Path(self.folder.name) / "log"
        self.secrets = {}
        # The last export of the ledger: enough for who only needs some record of the demo.
        self.exported = []
        self.process = self.api = None
        self.address = None

    def start(self):
        # The provider must know where browsers reach the console: the port is chosen before the hub starts.
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            port = free.getsockname()[1]
        environment = dict(
            os.environ, CIVILHUB__HTTP__LISTEN=f"127.0.0.1:{port}", RUST_LOG="info",
            CIVILHUB__PATHS__SCHEMAS=str(self.stricter_schemas()), CIVILHUB__OIDC__ISSUER=self.provider.address,
            CIVILHUB__OIDC__CLIENT_ID=CLIENT, CIVILHUB__OIDC__CLIENT_SECRET=SECRET, CIVILHUB__OIDC__ALLOW="127.0.0.0/8",
            CIVILHUB__OIDC__CONSOLE=f"http://127.0.0.1:{port}", CIVILHUB__OIDC__DIVISION_CLAIM="division",
            CIVILHUB__OIDC__ROLES="hub-desk=operator,hub-audit=auditor",
        )
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(
                [PROGRAM, "demo", "--persons", PERSONS, "--seed", "5", "--data", str(self.data)],
                stdout=log, stderr=subprocess.STDOUT, env=environment,
            )
        self.deadline = time.time() + 1200
        self.address = self.listening(self.process)
        return self

    def stricter_schemas(self):
        """The schemas, of which one takes no gift of a thousand or more: the router refuses what the adapters let pass."""
        folder = Path(self.folder.name) / "schemas"
        shutil.copytree("schemas", folder)
        file = folder / "donation" / "v1.json"
        schema = json.loads(file.read_text())
        schema["properties"]["amount"]["maxLength"] = len("999.99")
        file.write_text(json.dumps(schema, ensure_ascii=False))
        return folder

    def listening(self, process):
        """Where the hub listens: known from the sockets of the process before the demo says so at its end."""
        until = time.time() + 180
        while time.time() < until:
            assert process.poll() is None, self.tail()
            for port in ports_of(process.pid):
                if answers(port):
                    return f"http://127.0.0.1:{port}"
            time.sleep(0.1)
        raise AssertionError("the hub does not listen: " + self.tail())

    def tail(self):
        return "".join(log.read_text(errors="replace")[-3000:] for log in self.log.parent.glob("*log"))

    def settled(self):
        """Waits until everything is delivered. All cases share one deadline, so that a stuck demo fails the suite once."""
        while "/login/demo" not in self.log.read_text(errors="replace"):
            assert self.process.poll() is None and time.time() < self.deadline, self.tail()
            time.sleep(0.2)

    def run(self, *arguments, stdin=None, good=True):
        done = subprocess.run(
            [PROGRAM, *arguments, "--data", str(self.data)], input=stdin, capture_output=True, text=True, timeout=60
        )
        assert not good or done.returncode == 0, (arguments, done.stdout[-800:], done.stderr[-800:])
        return done.stdout

    def json(self, *arguments, stdin=None):
        return json.loads(self.run(*arguments, "-o", "json", stdin=stdin))

    def link(self) -> str:
        """The link into the console that the demo prints."""
        return re.search(r"http://\S+/login/demo\S+", self.log.read_text())[0]

    def add_api_process(self) -> None:
        """Sends the browser to a second process, which shares only the database and the broker with the demo."""
        self.settled()
        environment = dict(os.environ, CIVILHUB__HTTP__LISTEN="127.0.0.1:0", CIVILHUB__CONSOLE__SEPARATE_DUTIES="false",
                           CIVILHUB__PATHS__PARTNERS=str(self.data / "partners"))
        with open(self.log.with_name("api.log"), "wb") as log:
            self.api = subprocess.Popen([PROGRAM, "serve", "api", "--data", str(self.data)], stdout=log, stderr=log, env=environment)
        self.address = self.listening(self.api)

    def account(self, name, role, division="", partner=""):
        words = ["console", "user", "add", name, "--role", role]
        words += ["--partner", partner] if partner else ["--division", division or "220000"]
        self.secrets[name] = self.json(*words, stdin=PASSWORD + "\n")["secret"]

    def ledger(self):
        self.exported = [json.loads(line) for line in self.run("ledger", "export").splitlines()]
        return self.exported

    def grow(self, rows):
        """Fills the store with rows as they would be after so many events."""
        with sqlite3.connect(self.data / "hub.db", timeout=60) as store:
            store.execute("PRAGMA synchronous = OFF")
            count = f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {rows})"
            store.execute(count + " INSERT INTO arrival (occurrence, system, bookdate, state, open, parked)"
                          " SELECT printf('%032x', i), 'fund-payment', date('2017-01-01', (i % 180) || ' days'), 'dispatched', 0, 0 FROM n")
            store.execute(count + " INSERT INTO fence (object_id, sequence, said, event_id, state)"
                          " SELECT printf('f%031x', i), i, 'upsert:' || i, printf('e%031x', i), '' FROM n")
            store.execute(count + " INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash)"
                          " SELECT 'load', i, i, 'received', printf('e%031x', i), 'fund-payment', '2017-01-01', 'assistance-payment',"
                          " '{\"division\":\"220104001000\"}', printf('%064x', i) FROM n")
            store.execute(count.replace(str(rows), str(rows // 200)) + " INSERT INTO dead (id, state, stage, subscription, partition_key, event_id,"
                          " occurrence, system, bookdate, dataset, code, faults, body, at, note, place, division)"
                          " SELECT printf('d%031x', i), 'rejected', 'route', '', 'k' || i, printf('e%031x', i), printf('%032x', i), 'fund-payment',"
                          " '2017-01-01', 'assistance-payment', 'CH-4103', '[]', '', i, '', i, '220104001000' FROM n")
            store.execute(f"INSERT INTO handed_over VALUES ('fund-payment', '2017-01-01', {rows}, 0)"
                          f" ON CONFLICT (system, bookdate) DO UPDATE SET records = records + {rows}")
            # Spread receipts, settlements at 200 hospitals and service requests over the last year.
            key, days = "printf('g%031x', i)", "(i % 365)"
            copy_row(store, "receipt", rows, "subscription = 'bank-jlbank'", delivery_id=key, at=f"t.at - {days} * 86400000")
            copy_row(store, "settlement", rows, "status = 'RECONCILED'", settle_no=key, idem_key=key, visit_no=key, told="'RECONCILED/QS'",
                     clearing_no="'QS'", institution="printf('220102H%05d', i / 365 % 200)", settled_on=f"date('now', '+8 hours', -{days} || ' days')")
            copy_row(store, "service_matter", rows // 10, "ended_at > 0", id=key, person=key, claim="''")

    def age(self, days: int, systems: int) -> None:
        """Gives the books so many balanced days before today."""
        lines = [(f"-{day + 2} days", f"system-{system}") for day in range(days) for system in range(systems)]
        with sqlite3.connect(self.data / "hub.db", timeout=60) as store:
            store.executemany("INSERT INTO handed_over (bookdate, system, records, refused) VALUES (date('now', ?), ?, 1000, 0)", lines)
            for what, records in [("delivered", 900), ("duplicate", 100), ("open", 0)]:
                store.executemany("INSERT INTO tally (bookdate, system, what, records) VALUES (date('now', ?), ?, ?, ?)",
                                  [(*line, what, records) for line in lines])

    def crowd(self, persons, alerts, looks, name="crowd"):
        """So many persons, alerts and rows of the audit log: each is a copy of one that is there, under a name of its own."""
        with sqlite3.connect(self.data / "hub.db", timeout=60) as store:
            store.execute("PRAGMA synchronous = OFF")
            copy = partial(copy_row, store)
            key, most = f"printf('{name}%027x', i)", store.execute("SELECT MAX(seq) FROM person").fetchone()[0]
            copy("alert", alerts, "state = 'open'", id=key, person_key=key, object_id=key, event_id=key, at="t.at - i * 250000", amount="i * 100")
            if not persons:
                return
            copy("person", persons, "state = 'active'", person_key=key, seq=f"{most} + i", turn="0")
            copy("person_find", persons, "hash <> ''", person_key=key, hash=key)
            copy("source_record", persons, "1", reference_id=key, reference=key, person_key=key, event_id=key)
            copy("person_identifier", persons, "active = 1", number_hash=key, person_key=key, event_id=key)
            # Before the first row of the chain: what is written now goes on behind its end.
            copy("ledger", looks, "chain = 'console'", seq="-i", at="t.at - i", event_id=key)

    def case(self):
        """The number of a case that a rule has something to say about, and the event with its newest word."""
        alerts = self.json("supervise", "alerts")
        plain = [one for one in alerts if len(one["subject"]) < 40]
        assert plain, "no alert names its case"
        chosen = next((one for one in plain if one["dataset"] == "assistance-case"), plain[0])
        return chosen["subject"], chosen["event_id"]

    def person(self):
        """Name and number of somebody whom a system of social assistance knows by both."""
        with open(self.data / "province" / "truth" / "persons.csv", encoding="utf-8") as file:
            rows = [row for row in csv.DictReader(file) if row["as_recorded"] == "exact" and row["system"] in ("urban-dibao", "rural-dibao")]
        assert rows, "nobody is known by name and number"
        return rows[0]["name"], rows[0]["number"]

    def delivered(self):
        """A record that a partner has received, of a system that is not the hub itself."""
        rows = [row for row in self.exported or self.ledger() if row["kind"] == "delivered" and row["dataset"] == "assistance-payment"]
        return rows[0]["event_id"]

    def disaster(self):
        """The disaster with most reports, and a county of which a township has reported."""
        event = max(self.json("disaster", "list"), key=lambda one: one["reports"])["event_no"]
        reports = self.json("disaster", "reports", event)
        waiting = [one["report"] for one in reports if one["status"] == "ENTERED"]
        assert waiting, "no report waits for its county"
        counties = [key.split("-")[1][:6] for key in waiting]
        return event, max(set(counties), key=counties.count)

    def verification(self):
        """A household asks to be looked through by the banks."""
        today = date.today()
        # The simulated banks never answer about this person.
        member = {"name": "郑迟", "id_type": "01", "id_number": "220171197001019082"}
        signed = {"no": "SQ-BROWSER", "division": "220102003001", "signed_at": str(today), "valid_to": str(today + timedelta(180)),
                  "scope": ["DEPOSIT", "WEALTH"], "image_sha256": "ab" * 32, "members": [{**member, "signed": True}]}
        request = {"request_no": "HD-BROWSER", "authorisation": signed, "purpose": "UD-NEW", "division": "220102000000", "operator": "clerk 1",
                   "as_of": str(today), "household": "H1", "members": [member], "declared": {"DEPOSIT": "1000.00"}, "standard_month": "480.00"}
        file = Path(self.folder.name) / "household.json"
        file.write_text(json.dumps(request, ensure_ascii=False))
        self.run("verify", "request", "--input", str(file))

    def age_queries(self, request: str) -> None:
        """Makes a request's queries an hour old, because a reminder skips those that were just sent."""
        with sqlite3.connect(self.data / "hub.db", timeout=60) as store:
            store.execute("UPDATE verification_query SET sent_at = sent_at - 3600000 WHERE request_no = ?", (request,))

    def cremation(self, day: int, serial: str, number: str, name: str = "孙玉兰") -> None:
        """The crematory's sample, with this serial, identity number and name in its first row, until the hub has read it."""
        sample = Path("adapters/funeral/samples/hh.170703.dbf").read_bytes().replace("孙玉兰".encode("gbk"), name.encode("gbk"))
        file = self.data / "inbox" / "funeral" / f"HH1707{day:02}.DBF"
        file.write_bytes(sample.replace(b"220171000001", b"220171" + serial.encode()).replace(b"220171193506200081", number.encode()))
        until = time.time() + 60
        while file.exists():
            assert time.time() < until, "the file is not read"
            self.run("adapter", "read-now", "funeral")
            time.sleep(1)

    def renumbering(self, day: int, serial: str) -> str:
        """The question that comes of a cremation whose identity number is changed the day after."""
        self.cremation(day, serial, "220171193506200081")
        self.cremation(day + 1, serial, "220171193506200065")
        return self.question(lambda one: not one["fields"])

    def namesakes(self, day: int, name: str) -> str:
        """The question that comes of two cremations with one name and birthday, and two numbers."""
        for at, serial in enumerate(["002", "004"]):
            digits = f"220171193503{day:02}{serial}"
            check = "10X98765432"[sum(int(digit) * 2 ** (17 - place) for place, digit in enumerate(digits)) % 11]
            self.cremation(day + at, f"0009{day + at:02}", digits + check, name)
        return self.question(lambda one: bool(one["fields"]) and one["person_key"] != one["other_key"])

    def question(self, fits: Callable[[dict[str, Any]], bool]) -> str:
        """Waits for such an open question about a record of the crematory."""
        until = time.time() + 60
        while True:
            for one in self.json("identity", "review", "list"):
                if one["system"] == "funeral" and fits(one):
                    return one["id"]
            assert time.time() < until, "nobody is asked"
            time.sleep(0.2)

    def choose_county(self, account: str = "county", role: str = "viewer") -> None:
        """A county with records, a record of it, and one of another county."""
        records = [(row["body"]["division"], row["event_id"]) for row in self.exported or self.ledger()
                   if row["kind"] == "received" and row["body"].get("division", "")[:6].isdigit()]
        counties = {}
        for division, event in records:
            counties.setdefault(division[:6], event)
        real = [county for county in counties if county[4] != "7" and not county.endswith("00")]
        with sqlite3.connect(self.data / "hub.db", timeout=60) as store:
            failed = {row[0] for row in store.execute("SELECT DISTINCT substr(division, 1, 6) FROM dead")}
        # One with failures of its own, if there is such.
        self.county = sorted(real or list(counties), key=lambda county: county not in failed)[0]
        self.elsewhere = next(county for county in counties if county != self.county)
        self.inside, self.outside = counties[self.county], counties[self.elsewhere]
        self.account(account, role, self.county)

    def work_behind(self, others: int) -> None:
        """A question about persons and a dispute of the county, behind so many more urgent ones of another."""
        rows = [(f"behind-{n}", self.outside, 200, "2017-01-01") for n in range(others)] + [("behind-own", self.inside, 1, "2017-01-02")]
        with sqlite3.connect(self.data / "hub.db", timeout=60) as store:
            store.executemany("INSERT INTO review_item (id, reason, state, person_key, other_key, system, event_id, evidence, decision,"
                              " opened_at, closed_at, tenths) VALUES (?, 'ambiguous', 'open', 'a', 'b', 'funeral', ?, '', '', 1, 0, ?)",
                              [row[:3] for row in rows])
            store.executemany("INSERT INTO dispute (id, opened_by, system, dataset, dataschema, subject, object_id, event_id, pointer, state,"
                              " outcome, said, body, reason, opened_at, due_on, promised_at, checked_event, checked, fix_event, fix_said,"
                              " fix_sequence, answered_at, answered_by, closed_at) VALUES (?1, 'office', 'funeral', 'funeral-record', '', '', ?1,"
                              " ?2, '/name', 'sent', '', '{}', '', '', 1, ?4, 0, '', '', '', '', 0, 0, '', 0)", rows[-1_001:])

    def many(self, count=150, prefix="a"):
        """More letters of one kind than one person may send on their way."""
        with sqlite3.connect(self.data / "hub.db", timeout=60) as store:
            store.execute("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?1) INSERT INTO dead (id, state, stage,"
                          " subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, faults, body, at, note, place,"
                          " division) SELECT printf('%s%031x', ?2, i), 'rejected', 'route', '', 'many' || ?2 || i, printf('b%s%030x', ?2, i), printf('c%s%030x', ?2, i),"
                          " 'funeral', '2017-01-01', 'death', 'CH-9999', '[]', '', ?3 + i, '', i, '' FROM n", (count, prefix, int(time.time() * 1000) - count))

    def stop(self):
        for process in filter(None, (self.api, self.process)):
            process.send_signal(signal.SIGTERM)
            try:
                process.wait(40)
            except subprocess.TimeoutExpired:
                process.kill()
        self.folder.cleanup()


def copy_row(store: sqlite3.Connection, table: str, rows: int, where: str, **own: str) -> None:
    """Inserts copies of one row. `own` gives SQL for the columns that differ, in which `i` is the number of the copy."""
    columns = [row[1] for row in store.execute(f"PRAGMA table_info({table})")]
    given = ", ".join(own.get(column, f"t.{column}") for column in columns)
    store.execute(f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {rows}) INSERT INTO {table}"
                  f" ({', '.join(columns)}) SELECT {given} FROM n, (SELECT * FROM {table} WHERE {where} LIMIT 1) t")


def ports_of(pid):
    """TCP ports on which a process listens."""
    inodes = set()
    for link in Path(f"/proc/{pid}/fd").iterdir():
        try:
            found = re.fullmatch(r"socket:\[(\d+)\]", os.readlink(link))
        except OSError:
            continue
        if found:
            inodes.add(found[1])
    for line in Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:]:
        fields = line.split()
        if fields[3] == "0A" and fields[9] in inodes:
            yield int(fields[1].split(":")[1], 16)


def answers(port):
    from urllib.error import URLError
    from urllib.request import urlopen

    try:
        return urlopen(f"http://127.0.0.1:{port}/console/login", timeout=2).status == 200
    except (URLError, OSError):
        return False
