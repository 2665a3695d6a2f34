"""Every scenario before a real API server, in the order in which Helm brings it; and what becomes of releases there.

scripts/chart/chart_server.sh starts the server. Nothing runs: there are no controllers.
"""

import os
import subprocess
import unittest
from typing import Any

import yaml
from cluster import Manifest, Refused, call, create, define, place, until_ready
from render import CHART, ROLES, SCENARIOS, pod_specs, render
from test_documentation import block

# Roles that somebody scales, so that the manifest says nothing of their number.
SCALED = ("--set", "api.autoscaling.kind=hpa,router.autoscaling.kind=keda,router.autoscaling.prometheusAddress=http://p")


def setUpModule() -> None:
    until_ready("/readyz")
    define()


def namespace(name: str) -> str:
    """As docs/kubernetes.md makes it. A controller would make the account."""
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}, "", keep=True)
    create({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}}, name, keep=True)
    return name


def hook(manifest: Manifest) -> str | None:
    return manifest["metadata"].get("annotations", {}).get("helm.sh/hook")


def weight(manifest: Manifest) -> int:
    return int(manifest["metadata"]["annotations"].get("helm.sh/hook-weight", 0))


def moved(manifest: Manifest, to: str) -> Manifest:
    return {**manifest, "metadata": {**manifest["metadata"], "namespace": to}}


def start(manifests: list[Manifest], where: str) -> None:
    """Asks for the pods that controllers would make: that is when accounts and the restricted profile are looked at."""
    for name, spec in pod_specs(manifests):
        # Classes belong to the cluster.
        spec = {key: value for key, value in spec.items() if key != "priorityClassName"}
        # A StatefulSet's controller adds the volume of its claim template.
        if name.endswith(("-postgresql", "-rabbitmq")):
            spec["volumes"] = [*spec["volumes"], {"name": "data", "persistentVolumeClaim": {"claimName": name}}]
        create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}, where)


class Scenarios(unittest.TestCase):
    def test_every_object_and_every_pod_is_taken(self) -> None:
        for scenario in SCENARIOS:
            with self.subTest(scenario=scenario):
                where = namespace(f"scenario-{scenario}")
                manifests = [moved(manifest, where) for manifest in render(scenario)]
                # Hooks of an upgrade come before all that the upgrade brings.
                before = sorted((m for m in manifests if hook(m) == "pre-upgrade"), key=weight)
                for manifest in before:
                    create(manifest, where, keep=True)
                start(before, where)
                for manifest in manifests:
                    if not hook(manifest):
                        create(manifest, where, keep=True)
                start([m for m in manifests if hook(m) != "pre-upgrade"], where)

    def test_the_pod_of_the_documentation(self) -> None:
        create(yaml.safe_load(block("yaml", "name: drop")), namespace("page"))

    def test_mistakes_are_refused(self) -> None:
        where = namespace("mistakes")
        pod = next(spec for _, spec in pod_specs(render("minimal")))
        cases: dict[str, tuple[str, dict[str, Any]]] = {
            "a wrong key": ("unknown field", {"readinesProbe": {}}),
            "no account": ("not found", {"serviceAccountName": "nobody"}),
            "a pod with rights": ("violates PodSecurity", {"serviceAccountName": "default", "hostNetwork": True}),
        }
        for name, (told, change) in cases.items():
            with self.subTest(name), self.assertRaisesRegex(Refused, told):
                create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": {**pod, **change}}, where)


class Releases(unittest.TestCase):
    HELMS = [os.environ[name] for name in ("HELM", "HELM3") if name in os.environ]

    def helm(self, program: str, where: str, *arguments: str) -> None:
        done = subprocess.run([program, *arguments, "--namespace", where], capture_output=True, text=True, timeout=60)
        self.assertEqual(done.returncode, 0, done.stderr)

    def pods(self, where: str) -> dict[str, int]:
        """How many pods each role is to have."""
        deployments = call("GET", place("apps/v1", "Deployment", where))["items"]
        return {entry["metadata"]["name"].removeprefix("hub-civilhub-"): entry["spec"]["replicas"] for entry in deployments}

    def scalers(self, where: str) -> int:
        """How many autoscalers are at work."""
        kinds = (("autoscaling/v2", "HorizontalPodAutoscaler"), ("keda.sh/v1alpha1", "ScaledObject"))
        found = [entry["metadata"].get("annotations", {}) for kind in kinds for entry in call("GET", place(*kind, where))["items"]]
        return len([annotations for annotations in found if "autoscaling.keda.sh/paused-replicas" not in annotations])

    def test_a_rollback_starts_every_role_again(self) -> None:
        # An HPA does not begin from 0: a role that was scaled to 0 and has no number in its manifest would stay away.
        for number, program in enumerate(self.HELMS):
            with self.subTest(program):
                where = namespace(f"rollback-{number}")
                self.helm(program, where, "install", "hub", str(CHART), "-f", str(CHART / "ci/minimal.yaml"), *SCALED)
                self.assertEqual((set(self.pods(where)), self.scalers(where)), (set(ROLES), 2))
                self.helm(program, where, "upgrade", "hub", str(CHART), "--reuse-values", "--set", "suspend=true")
                self.assertEqual((set(self.pods(where).values()), self.scalers(where)), ({0}, 0))
                self.helm(program, where, "rollback", "hub", "1")
                self.assertEqual(([role for role, pods in self.pods(where).items() if not pods], self.scalers(where)), ([], 2))

    def test_helm_4_stops_a_role_that_was_scaled_by_hand_as_the_page_says(self) -> None:
        program, where = os.environ["HELM"], namespace("by-hand")
        self.helm(program, where, "install", "hub", str(CHART), "-f", str(CHART / "ci/minimal.yaml"))
        call("PATCH", f"{place('apps/v1', 'Deployment', where)}/hub-civilhub-api/scale", {"spec": {"replicas": 5}}, fieldManager="kubectl")
        suspend = ("upgrade", "hub", str(CHART), "--reuse-values", "--set", "suspend=true")
        with self.assertRaisesRegex(AssertionError, 'conflict with "kubectl"'):
            self.helm(program, where, *suspend)
        self.helm(program, where, *suspend, "--force-conflicts")
        self.assertEqual(set(self.pods(where).values()), {0})


if __name__ == "__main__":
    unittest.main()
