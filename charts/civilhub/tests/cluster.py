"""A real API server, for the tests whose files begin with `live_`. scripts/chart/chart_server.sh starts one and names it by KUBECONFIG."""

import functools
import json
import os
import ssl
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path
from typing import Any

import yaml
from render import CHART

Manifest = dict[str, Any]
CUSTOM: dict[str, Any] = json.loads((CHART / "tests/custom_resources.json").read_text())


class Refused(Exception):
    """What the server says of an object that it does not take."""


@functools.cache
def server() -> tuple[str, str, ssl.SSLContext]:
    config = yaml.safe_load(Path(os.environ["KUBECONFIG"]).read_text())
    cluster = config["clusters"][0]["cluster"]
    return cluster["server"], config["users"][0]["user"]["token"], ssl.create_default_context(cafile=cluster["certificate-authority"])


def call(method: str, path: str, body: Manifest | None = None, **query: str) -> Any:
    address, token, context = server()
    headers = {"Authorization": f"Bearer {token}", "Accept": "application/json"}
    headers["Content-Type"] = "application/merge-patch+json" if method == "PATCH" else "application/json"
    data = json.dumps(body).encode() if body is not None else None
    request = urllib.request.Request(f"{address}{path}?{urllib.parse.urlencode(query)}", data, headers, method=method)
    try:
        with urllib.request.urlopen(request, timeout=30, context=context) as answer:
            text = answer.read()
    except urllib.error.HTTPError as error:
        text = error.read()
        raise Refused(json.loads(text)["message"] if text.startswith(b"{") else text.decode()) from None
    return json.loads(text) if text.startswith(b"{") else text.decode()


def until_ready(path: str) -> None:
    """Waits half a minute at most for a page of the server that comes later than its port."""
    for _ in range(150):
        try:
            call("GET", path)
            return
        except Refused:
            time.sleep(0.2)
    call("GET", path)


@functools.cache
def resources(version: str) -> dict[str, tuple[str, bool]]:
    """Kind to the name in addresses, and whether it has a namespace."""
    group = f"/apis/{version}" if "/" in version else f"/api/{version}"
    return {entry["kind"]: (entry["name"], entry["namespaced"]) for entry in call("GET", group)["resources"] if "/" not in entry["name"]}


def place(version: str, kind: str, namespace: str) -> str:
    group = f"/apis/{version}" if "/" in version else f"/api/{version}"
    name, namespaced = resources(version)[kind]
    return f"{group}/namespaces/{namespace}/{name}" if namespaced else f"{group}/{name}"


def create(manifest: Manifest, namespace: str, keep: bool = False) -> Manifest:
    """What the server makes of an object; it is not kept unless asked for. Unknown fields are refused."""
    query = {"fieldValidation": "Strict"} | ({} if keep else {"dryRun": "All"})
    return call("POST", place(manifest["apiVersion"], manifest["kind"], namespace), manifest, **query)


def structural(schema: Manifest) -> Manifest:
    """A schema of custom_resources.json in the form that definitions take: every node has a type, unknown fields are known to be so."""
    if "oneOf" in schema:
        return {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    if isinstance(schema.get("type"), list):
        return {"x-kubernetes-int-or-string": True}
    found = {key: value for key, value in schema.items() if key not in ("additionalProperties", "properties", "items", "const")}
    found.setdefault("type", "string")
    if "const" in schema:
        found["enum"] = [schema["const"]]
    if found["type"] == "array":
        found["items"] = structural(schema.get("items", {"type": "object"}))
    if "properties" in schema:
        found["properties"] = {name: structural(inner) for name, inner in schema["properties"].items()}
    elif isinstance(schema.get("additionalProperties"), dict):
        found["additionalProperties"] = structural(schema["additionalProperties"])
    elif found["type"] == "object":
        found["x-kubernetes-preserve-unknown-fields"] = True
    return found


def define() -> None:
    """Makes the custom resources known to the server, with the fields that custom_resources.json has."""
    for kind, schema in CUSTOM.items():
        if kind.startswith("$"):
            continue
        group, version = schema["properties"]["apiVersion"]["const"].split("/")
        names = {"kind": kind, "plural": f"{kind.lower()}s", "singular": kind.lower()}
        fields = {"type": "object", "properties": {"spec": structural(schema["properties"]["spec"])}}
        versions = [{"name": version, "served": True, "storage": True, "schema": {"openAPIV3Schema": fields}}]
        definition = {"group": group, "scope": "Namespaced", "names": names, "versions": versions}
        metadata = {"name": f"{names['plural']}.{group}", "annotations": {"api-approved.kubernetes.io": "unapproved, for tests"}}
        call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {"metadata": metadata, "spec": definition})
        until_ready(f"/apis/{group}/{version}/namespaces/default/{names['plural']}")
