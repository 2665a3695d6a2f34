"""Partner files beside the pods that read them: what they ask for, whom they open the network to, and who receives what."""

import datetime
import ipaddress
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from chart_pod import SHARE, Manifest, Pod, missing, moved, names, read

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


def partner_files(pod: Pod, root: Path) -> list[Path]:
    return sorted(Path(moved(pod.variables(), root)["CIVILHUB__PATHS__PARTNERS"]).glob("*.toml"))


def policies(manifests: list[Manifest]) -> dict[str, Manifest]:
    return {m["metadata"]["name"]: m["spec"] for m in manifests if m["kind"] == "NetworkPolicy"}


def variables(table: dict[str, Any]) -> set[str]:
    """Every ${NAME} in a part of a file."""
    return set(re.findall(r"\$\{(\w+)\}", json.dumps(table, default=str)))


def missing_of_partners(pod: Pod, root: Path, manifests: list[Manifest], given: set[str], required: list[str]) -> Iterator[str]:
    """Variables and files that partners lack.

    A file of the values can be changed, so all that it names must be there. Of the image's files only those count that the
    values speak of, and their banks may have no address for queries yet.
    """
    of_image = pod.variables()["CIVILHUB__PATHS__PARTNERS"].startswith(SHARE)
    hint = "see `credentials` of the partner" + ("" if of_image else ", or take out of its file what is not agreed yet")
    for file in partner_files(pod, root):
        wanted = names(file)[0]
        if of_image:
            spoken_of = file.stem in required or wanted & given or any(f"-partner-{file.stem}-" in name for name in policies(manifests))
            wanted = variables({key: value for key, value in read(file).items() if key != "query"}) if spoken_of else set()
        yield from missing(file, wanted - given, root, hint)


def calls(partner: dict[str, Any], given: set[str] | None) -> tuple[set[Network], set[int]]:
    """Networks and ports that the hub may call for a partner; what lacks its address or its secret is not called.

    None: whatever the file allows, if it lacked nothing.
    """
    networks, ports = set(map(ipaddress.ip_network, partner.get("endpoint_networks", []))), set()
    for endpoint in (partner.get("transport", {}), partner.get("query", {})):
        url = endpoint.get("url", "")
        if not url or url.startswith("file:") or (given is not None and not variables(endpoint) <= given):
            continue
        networks |= {ipaddress.ip_network(network) for network in endpoint.get("allow", [])}
        if "${" not in url:
            ports.add(urlsplit(url).port or {"https": 443, "http": 80, "sftp": 22}[urlsplit(url).scheme])
    return {network for network in networks if not network.is_loopback}, ports


def openings(pod: Pod, root: Path, manifests: list[Manifest]) -> Iterator[str]:
    """The network beside the partner files: open to whom they allow, and to nobody else."""
    if not policies(manifests):
        return
    for file in partner_files(pod, root):
        allowed, ports = calls(read(file), set(pod.variables()))
        opened = [spec for name, spec in policies(manifests).items() if name.endswith(f"partner-{file.stem}-out")]
        rules = [rule for spec in opened for rule in spec["egress"]]
        cidrs = {ipaddress.ip_network(to["ipBlock"]["cidr"]) for rule in rules for to in rule["to"]}
        for network in sorted(allowed - cidrs, key=str):
            yield f"{file.stem}: `allow` names {network}, which no network policy opens: see `network.egress` of the partner"
        # The server of a folder or a lake stands in no `allow`.
        is_store = read(file).get("transport", {}).get("kind") in ("file", "lake")
        if is_store and ports and not rules:
            yield f"{file.stem}: no network policy opens its server: see `network.egress` of the partner"
        for network in sorted(() if is_store else cidrs - calls(read(file), None)[0], key=str):
            yield f"{file.stem}: the network is open to {network}, which `allow` of its file does not name"
        for port in sorted(ports - {port["port"] for rule in rules for port in rule["ports"]} if rules else ()):
            yield f"{file.stem}: port {port} of its address is not open"


def unclaimed(pod: Pod, root: Path) -> Iterator[str]:
    """Datasets of connected systems that no agreement sends to anybody today."""
    today = datetime.date.today().isoformat()
    agreements = [entry for file in partner_files(pod, root) for entry in read(file).get("agreement", [])]
    claimed = {
        entry.get("dataset")
        for entry in agreements
        if entry.get("when", "recorded") == "recorded" and str(entry.get("valid_from", "")) <= today <= str(entry.get("valid_to", "9999"))
    }
    for slug in pod.variables()["CIVILHUB__HUB__SYSTEMS"].split(","):
        adapter = root / SHARE[1:] / "adapters" / slug / "adapter.toml"
        objects = read(adapter).get("object", []) if adapter.exists() else []
        # An adapter may name a version; an agreement is on all of them.
        sent = {dataset.partition("/")[0] for entry in objects for dataset in entry.get("datasets", [])}
        for dataset in sorted(sent - claimed):
            yield f"{slug}: no partner receives `{dataset}`: its records are set aside (CH-5303) until one has an agreement"
