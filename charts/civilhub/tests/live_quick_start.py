"""The quick start on a real API server. There is no kubelet, so its pods run as local processes against real servers."""

import base64
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import textwrap
import time
import unittest
from collections.abc import Callable
from pathlib import Path
from urllib.parse import urlsplit
from urllib.request import urlopen

from cluster import Manifest, call, place, until_ready
from live_scenarios import namespace
from render import CHART, SOURCES, containers, one, parse

sys.path.insert(0, str(SOURCES / "scripts/chart"))
import chart_pod

BINARY = os.environ["CIVILHUB_BIN"]
INSTALL = ("hub", str(CHART), "--set", "postgresql.enabled=true", "--set", "rabbitmq.enabled=true", "--set", "image.repository=example/hub")


def setUpModule() -> None:
    until_ready("/readyz")


def run(*command: str | Path, env: dict[str, str] | None = None, cwd: Path | None = None) -> str:
    done = subprocess.run(command, env=env, cwd=cwd, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, (command, done.stdout, done.stderr[-3000:])
    return done.stdout


def secrets(where: str) -> dict[str, str]:
    data = call("GET", f"{place('v1', 'Secret', where)}/hub-civilhub-generated")["data"]
    return {key: base64.b64decode(value).decode() for key, value in data.items()}


def eventually(what: str, condition: Callable[[], bool]) -> None:
    until = time.time() + 120
    while not condition():
        assert time.time() < until, what
        time.sleep(0.5)


def is_ready(address: str) -> bool:
    try:
        return urlopen(f"http://{address}/readyz", timeout=5).status == 200
    except OSError:
        return False


class QuickStart(unittest.TestCase):
    def test_generated_secrets_survive_an_upgrade_and_an_uninstall(self) -> None:
        generated = []
        for number, helm in enumerate(os.environ[name] for name in ("HELM", "HELM3")):
            where = namespace(f"keep-{number}")
            run(helm, "-n", where, "install", *INSTALL)
            generated.append(secrets(where))
            for command in (("upgrade", *INSTALL, "--no-hooks", "--set", "router.replicas=3"), ("uninstall", "hub"), ("install", *INSTALL)):
                run(helm, "-n", where, *command)
                self.assertEqual(secrets(where), generated[-1], command[0])
        self.assertFalse(set(generated[0].values()) & set(generated[1].values()), "each release has its own")

    def test_the_pods_deliver_the_first_record_of_the_notes(self) -> None:
        self.where = namespace("quick-start")
        notes = run(os.environ["HELM"], "-n", self.where, "install", *INSTALL)
        self.manifests = parse(run(os.environ["HELM"], "-n", self.where, "get", "manifest", "hub"))
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.folder.chmod(0o755)
        self.hosts: dict[str, str] = {}
        self.start_servers()
        pods = {pod.role: self.start(pod) for pod in (chart_pod.Pod(m, self.manifests) for m in self.manifests if m["kind"] == "Deployment")}
        for role, environment in pods.items():
            eventually(f"{role} is ready", lambda environment=environment: is_ready(environment["CIVILHUB__HTTP__LISTEN"]))

        api = pods["api"]
        commands = re.search(r"^  now=.*?/in/hotline/event$", notes, re.DOTALL | re.MULTILINE)[0]
        tutorial = (SOURCES / "docs/first-install.md").read_text()
        self.assertIn(textwrap.dedent(commands), tutorial)
        self.assertIn("--set postgresql.enabled=true --set rabbitmq.enabled=true", tutorial)
        commands = commands.replace("127.0.0.1:8080", api["CIVILHUB__HTTP__LISTEN"])
        run("bash", "-ec", commands, env={**os.environ, "secret": secrets(self.where)["hotline-secret"]})

        def delivered() -> bool:
            rows = json.loads(run(BINARY, "books", "-o", "json", env=api))["rows"]
            return [(row["system"], row["received"], row["delivered"]) for row in rows] == [("hotline", 1, 1)]

        eventually("the record is delivered", delivered)
        self.assertTrue(list(Path(pods["deliver"]["CIVILHUB__HUB__DATA"]).glob("lake/complaint/**/*.parquet")))
        (test,) = (m for m in parse(run(os.environ["HELM"], "-n", self.where, "get", "hooks", "hub")) if m["kind"] == "Pod")
        # The pod of `helm test` mounts the same files and lake as the deliver pod.
        root = self.folder / "deliver"
        for step in test["spec"]["initContainers"]:
            self.assertIn("/var/lib/civilhub/lake", [mount["mountPath"] for mount in step["volumeMounts"]])
            environment = {**chart_pod.moved(self.variables(step), root), "CIVILHUB__HTTP__LISTEN": "127.0.0.1:0"}
            run(BINARY, *step["args"], env=environment, cwd=root / chart_pod.SHARE[1:])

    def variables(self, container: Manifest) -> dict[str, str]:
        """Resolves a container's variables as a kubelet does, with the Services replaced by the local servers."""
        found: dict[str, str] = {}
        for entry in container["env"]:
            value = entry["value"] if "value" in entry else secrets(self.where)[entry["valueFrom"]["secretKeyRef"]["key"]]
            value = re.sub(r"\$\((\w+)\)", lambda match: found[match[1]], value)
            for service, local in self.hosts.items():
                value = value.replace(service, local)
            found[entry["name"]] = value
        return found

    def start_servers(self) -> None:
        """Starts PostgreSQL and RabbitMQ with the accounts that the official images create from their variables."""
        scripts, (postgres, rabbit) = SOURCES / "scripts/servers", (self.folder / name for name in ("postgres", "rabbit"))
        pods = (one(self.manifests, "StatefulSet", f"hub-civilhub-{name}")["spec"]["template"]["spec"] for name in ("postgresql", "rabbitmq"))
        given = {name: value for pod in pods for name, value in self.variables(containers(pod)[0]).items()}
        self.addCleanup(run, scripts / "postgres.sh", "remove", postgres)
        url = run(scripts / "postgres.sh", "up", postgres, str(os.getpid())).strip()
        user, password = given["POSTGRES_USER"], given["POSTGRES_PASSWORD"]
        run("psql", url, "-c", f"CREATE ROLE {user} LOGIN PASSWORD '{password}'", "-c", f"CREATE DATABASE {user} OWNER {user}")

        (settings,) = one(self.manifests, "ConfigMap", "hub-civilhub-rabbitmq")["data"].values()
        self.addCleanup(run, scripts / "rabbit.sh", "remove", rabbit)
        amqp = run(scripts / "rabbit.sh", "up", rabbit, str(os.getpid()), env={**os.environ, "CIVILHUB_RABBIT_SETTINGS": settings}).strip()
        run(scripts / "rabbit.sh", "ctl", rabbit, "add_user", given["RABBITMQ_DEFAULT_USER"], given["RABBITMQ_DEFAULT_PASS"])
        run(scripts / "rabbit.sh", "ctl", rabbit, "set_permissions", given["RABBITMQ_DEFAULT_USER"], ".*", ".*", ".*")
        for name, local in (("postgresql", url), ("rabbitmq", amqp)):
            port = one(self.manifests, "Service", f"hub-civilhub-{name}")["spec"]["ports"][0]["port"]
            self.hosts[f"hub-civilhub-{name}:{port}"] = f"127.0.0.1:{urlsplit(local).port}"

    def start(self, pod: chart_pod.Pod) -> dict[str, str]:
        """Runs a pod's init containers, starts its role, and returns the role's variables."""
        root = self.folder / pod.role
        chart_pod.lay_out(pod, root, SOURCES)
        keys = root / chart_pod.SECRETS[1:] / "keys/keys.toml"
        keys.write_text(secrets(self.where)["keys.toml"])
        keys.chmod(pod.volumes["keys"]["secret"]["defaultMode"])
        home = root / chart_pod.SHARE[1:]
        for step in one(self.manifests, "Deployment", pod.name)["spec"]["template"]["spec"]["initContainers"]:
            run(BINARY, *step["args"], env=chart_pod.moved(self.variables(step), root), cwd=home)
        with socket.create_server(("127.0.0.1", 0)) as free:
            listen = f"127.0.0.1:{free.getsockname()[1]}"
        environment = {**chart_pod.moved(self.variables(pod.container), root), "CIVILHUB__HTTP__LISTEN": listen}
        process = self.enterContext(subprocess.Popen([BINARY, *pod.container["args"]], env=environment, cwd=home))
        self.addCleanup(process.terminate)
        return environment


if __name__ == "__main__":
    unittest.main()
