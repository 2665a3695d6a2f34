"""What a pod of the chart sees, laid out in a folder: its variables, its files, and the places of the image as links to the sources."""

import base64
import re
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Manifest = dict[str, Any]
SHARE = "/usr/share/civilhub"
SECRETS = "/run/secrets/civilhub"
# What a Secret would hold is not known here, only where it goes.
UNKNOWN = "stand-in"
ADDRESSES = {"CIVILHUB__STORE__URL": "postgres://u:p@store/db", "CIVILHUB__BUS__URL": "amqp://u:p@bus/v"}


class Wrong(Exception):
    """A manifest that names what is not there."""


class Pod:
    """One container of the hub, with its variables and its files."""

    def __init__(self, manifest: Manifest, manifests: list[Manifest]) -> None:
        self.name: str = manifest["metadata"]["name"]
        spec = manifest["spec"]["template"]["spec"]
        hub = [c for c in spec["containers"] if c.get("args", [""])[0] == "serve"]
        self.container = hub[0] if hub else None
        self.role = self.container["args"][1] if hub else None
        self.volumes = {volume["name"]: volume for volume in spec.get("volumes", [])}
        self.maps = {m["metadata"]["name"]: m.get("data") or {} for m in manifests if m["kind"] == "ConfigMap"}

    def variables(self) -> dict[str, str]:
        found: dict[str, str] = {}
        for entry in self.container["env"]:
            name = entry["name"]
            if "value" in entry:
                found[name] = re.sub(r"\$\((\w+)\)", lambda match: found.get(match[1], match[0]), entry["value"])
            else:
                found[name] = ADDRESSES.get(name, UNKNOWN)
        return found

    def keeps(self, place: str) -> bool:
        """Whether what is written there is still there in the next pod."""
        over = [mount for mount in self.container["volumeMounts"] if Path(place).is_relative_to(mount["mountPath"])]
        return bool(over) and "emptyDir" not in self.volumes[max(over, key=lambda mount: len(mount["mountPath"]))["name"]]

    def files(self) -> dict[str, str | None]:
        """Path in the pod to text; None for a folder that is only there."""
        found: dict[str, str | None] = {}
        for mount in self.container["volumeMounts"]:
            found[mount["mountPath"]] = None
            for path, text in self.contents(self.volumes[mount["name"]]):
                found[f"{mount['mountPath']}/{path}"] = text
        return found

    def contents(self, volume: Manifest) -> Iterator[tuple[str, str]]:
        sources = volume["projected"]["sources"] if "projected" in volume else [volume]
        for source in sources:
            if "configMap" in source:
                yield from self.config_map(source["configMap"])
            if "secret" in source:
                for item in source["secret"].get("items", []):
                    yield item["path"], secret(item["path"])

    def config_map(self, source: Manifest) -> Iterator[tuple[str, str]]:
        data = self.maps.get(source["name"])
        if data is None:
            if not source.get("optional"):
                print(f"note: ConfigMap {source['name']} is not among the manifests; it is not checked", file=sys.stderr)
            return
        for item in source.get("items") or [{"key": key, "path": key} for key in data]:
            if item["key"] not in data:
                raise Wrong(f"{self.name}: ConfigMap {source['name']} has no key {item['key']}")
            yield item["path"], data[item["key"]]


def secret(path: str) -> str:
    """A secret of the right form for where it is used."""
    if path.endswith("token"):
        return f"stand-in-for-a-mailbox-token-{path}"
    if path.endswith(".toml"):
        return "".join(f'{name} = "{"07" * 32}"\n' for name in ("hmac", "aes", "ledger"))
    if path.endswith((".pem", ".crt")):
        # Any certificate does: `check` makes the clients of partners with it and connects to nobody.
        return (Path(__file__).parent.parent.parent / "tests/fixtures/doctor/expired.pem").read_text()
    return "whsk_" + base64.b64encode(bytes([7] * 32)).decode()


def lay_out(pod: Pod, root: Path, sources: Path) -> None:
    """The places of the pod under `root`: those of the image are links to the sources, those of mounts are written."""
    adapters = root / SHARE[1:] / "adapters"
    adapters.mkdir(parents=True)
    # The other adapters of the image are nothing of this release, and reading them all takes seconds.
    for slug in pod.variables()["CIVILHUB__HUB__SYSTEMS"].split(","):
        if (sources / "adapters" / slug).is_dir():
            (adapters / slug).symlink_to(sources / "adapters" / slug)
    (root / SHARE[1:] / "schemas").symlink_to(sources / "schemas")
    (root / SHARE[1:] / "config").symlink_to(sources / "config")
    for path, text in pod.files().items():
        place = root / path[1:]
        if place.is_symlink():
            place.unlink()
        if text is None:
            place.mkdir(parents=True, exist_ok=True)
            continue
        place.parent.mkdir(parents=True, exist_ok=True)
        # Files name one another by their places in the pod.
        place.write_text(text.replace(SECRETS, str(root / SECRETS[1:])))


def moved(variables: dict[str, str], root: Path) -> dict[str, str]:
    """Variables that are places, as places under `root`."""
    places = ("/usr/share/", "/etc/civilhub", "/var/lib/civilhub", "/run/secrets/")
    return {name: f"{root}{value}" if value.startswith(places) else value for name, value in variables.items()}


def environment(pod: Pod, root: Path) -> dict[str, str]:
    """Its variables as far as their values are known; `check` stands in for secrets that have none."""
    return {name: value for name, value in moved(pod.variables(), root).items() if value != UNKNOWN}


def names(path: Path) -> tuple[set[str], set[str]]:
    """Which variables and which mounted secrets a file asks for; comments ask for nothing."""
    text = re.sub(r"(?m)^\s*#.*$", "", path.read_text())
    return set(re.findall(r"\$\{(\w+)\}", text)), set(re.findall(r'"([^"\n]*/run/secrets/[^"\n]+)"', text))


def missing(file: Path, variables: set[str], root: Path, hint: str) -> Iterator[str]:
    """Faults of a file that asks for variables that nobody gives, or for secrets that are not mounted."""
    for name in sorted(variables):
        yield f"{file.relative_to(root)} needs the variable {name}: {hint}"
    for path in sorted(names(file)[1]):
        if not Path(path).exists():
            yield f"{file.relative_to(root)} needs the file {path.replace(str(root), '')}: {hint}"


def read(file: Path) -> dict[str, Any]:
    try:
        return tomllib.loads(file.read_text())
    except tomllib.TOMLDecodeError as error:
        raise Wrong(f"{file.name}: {error}") from None
