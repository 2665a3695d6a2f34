"""What a partner's engineer does with official libraries, against a running hub. Exits with an error when one of them disagrees.

foreign.py receive ENDPOINT PUBLIC_KEY   prints a port, checks one webhook with standardwebhooks and cloudevents
foreign.py call URL KEYID KEY_FILE       signs requests with http-message-signatures
foreign.py soap URL                      reads the WSDL and calls an operation with zeep
foreign.py client URL KEYID KEY_FILE     makes a client of the description with openapi-python-client, fetches events and settles a case
"""

from __future__ import annotations

import compileall
import datetime
import os
import pathlib
import secrets
import subprocess
import sys
import tempfile
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

PATIENT = "220171194001010017"


def receive(endpoint: str, public_key: str) -> None:
    from cloudevents.core.bindings.http import HTTPMessage, from_http_event
    from cloudevents.core.formats.json import JSONFormat
    from standardwebhooks.webhooks import WebhookAsymmetric

    taken: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["content-length"]))
            headers = {name.lower(): value for name, value in self.headers.items()}
            try:
                WebhookAsymmetric(endpoint, [public_key]).verify(body, headers)
                taken.append(from_http_event(HTTPMessage(headers, body), JSONFormat()).get_type())
            except Exception as error:  # noqa: BLE001 - whatever a library says against it ends the test
                taken.append(repr(error))
            self.send_response(204)
            self.end_headers()

        def log_message(self, format: str, *args: object) -> None:
            """The test reads what is printed."""

    server = HTTPServer(("127.0.0.1", 0), Handler)
    print(server.server_port, flush=True)
    while not taken:
        server.handle_request()
    print(taken[0], flush=True)


def signed(keyid: str, key_file: str) -> Callable[[Any, bytes | None], None]:
    """Signs a request of any library that http-message-signatures knows."""
    from cryptography.hazmat.primitives.serialization import load_pem_private_key
    from http_message_signatures import (
        HTTPMessageSigner,
        MappingKeyResolver,
        algorithms,
    )

    key = load_pem_private_key(pathlib.Path(key_file).read_bytes(), None)
    keys = MappingKeyResolver(public_keys={}, private_keys={keyid: key})
    signer = HTTPMessageSigner(signature_algorithm=algorithms.ED25519, key_resolver=keys)
    covered = ("@method", "@target-uri")

    def sign(request: Any, body: bytes | None) -> None:
        signer.sign(request, key_id=keyid, nonce=secrets.token_hex(12), covered_component_ids=covered, body=body)

    return sign


def call(url: str, keyid: str, key_file: str) -> None:
    import requests

    sign = signed(keyid, key_file)
    for method, path, body in [("GET", "/v1/meta/allowed", b""), ("POST", "/v1/events/ack", b'{"cursor":0}')]:
        headers = {"idempotency-key": secrets.token_hex(8)} if method == "POST" else {}
        request = requests.Request(method, url + path, data=body or None, headers=headers).prepare()
        sign(request, body or None)
        answer = requests.Session().send(request, timeout=20)
        assert answer.status_code == 200, answer.text


def soap(url: str) -> None:
    import zeep
    from zeep.exceptions import Fault

    client = zeep.Client(f"{url}/soap/medaid?wsdl")
    try:
        client.service.checkIdentity(hospitalId="220171H00001", timestamp="0", sign="00", request="<request/>")
    except Fault as fault:
        print(fault.message)
    else:
        raise AssertionError("a call that nobody signed was answered")


def generated(url: str, folder: str) -> None:
    """Makes the package `partner_api` of the description."""
    import requests

    description = pathlib.Path(folder, "openapi.json")
    description.write_bytes(requests.get(f"{url}/v1/openapi.json", timeout=20).content)
    tool = pathlib.Path(sys.executable).with_name("openapi-python-client")
    made = pathlib.Path(folder, "partner_api")
    words = [str(tool), "generate", "--path", str(description), "--output-path", str(made), "--meta", "none"]
    # The generator looks for its formatter beside itself.
    path = f"{tool.parent}{os.pathsep}{os.environ['PATH']}"
    done = subprocess.run(words, capture_output=True, text=True, check=False, env={**os.environ, "PATH": path})
    said = done.stdout + done.stderr
    assert done.returncode == 0 and "WARNING" not in said, said
    assert compileall.compile_dir(made, quiet=1), "the client does not compile"
    sys.path.insert(0, folder)


def client(url: str, keyid: str, key_file: str) -> None:
    # The signing hook is the one that the manual shows.
    page = (pathlib.Path(__file__).resolve().parents[2] / "docs/partner-api.md").read_text("utf-8")
    manual: dict[str, Any] = {}
    exec(page.split("<!-- signer -->\n```python\n")[1].split("```")[0], manual)

    with tempfile.TemporaryDirectory() as folder:
        generated(url, folder)
        from partner_api import AuthenticatedClient

        # The client wants to fill the header by itself; the signature takes its place.
        hook = {"auth": manual["Signer"](keyid, key_file)}
        with AuthenticatedClient(url, token="", auth_header_name="signature", httpx_args=hook) as caller:
            fetch(caller)
            settle(caller)


def fetch(caller: Any) -> None:
    from partner_api.api.events import acknowledge_events, list_events
    from partner_api.models import Acknowledged, Acknowledgement, EventPage

    page = list_events.sync(client=caller, limit=10)
    assert isinstance(page, EventPage) and page.events, page
    event = page.events[0].event
    assert event and event.data.record["amount"] == "480.00", page
    done = acknowledge_events.sync(client=caller, body=Acknowledgement(page.next_), idempotency_key="python-ack")
    assert isinstance(done, Acknowledged) and done.acknowledged == page.next_, done


def settle(caller: Any) -> None:
    from partner_api.api.aid import (
        presettle,
        register_visit,
        reverse_settlement,
        show_settlement,
    )
    from partner_api.api.aid import settle as settle_visit
    from partner_api.models import (
        Admission,
        AdmissionService,
        Quote,
        Reversal,
        Settlement,
        SettlementStatus,
        Visit,
        VisitBill,
    )

    admission = Admission(
        visit_no="PY1", id_number=PATIENT, service=AdmissionService.INPATIENT, admit_date=datetime.date(2017, 7, 3)
    )
    visit = register_visit.sync(client=caller, body=admission, idempotency_key="python-visit")
    assert isinstance(visit, Visit) and not visit.repeated, visit
    bill = VisitBill(visit_no="PY1", total="12345.67", in_scope="10000.00", basic_pay="6000.00")
    quote = presettle.sync(client=caller, body=bill, idempotency_key="python-quote")
    assert isinstance(quote, Quote), quote
    done = settle_visit.sync(client=caller, body=bill, idempotency_key="python-settle")
    assert isinstance(done, Settlement) and done.aid_pay == quote.aid_pay, done
    shown = show_settlement.sync(done.settle_no, client=caller)
    assert isinstance(shown, Settlement) and shown.status is SettlementStatus.SETTLED, shown
    twin = reverse_settlement.sync(
        done.settle_no, client=caller, body=Reversal(reason="录入错误"), idempotency_key="python-reverse"
    )
    assert isinstance(twin, Settlement) and twin.reverses == done.settle_no, twin


if __name__ == "__main__":
    {"receive": receive, "call": call, "soap": soap, "client": client}[sys.argv[1]](*sys.argv[2:])
