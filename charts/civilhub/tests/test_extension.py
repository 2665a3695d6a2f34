"""The values that extend pods and add files, partners keyed by name, and the settings for gateways and the broker."""

import base64
import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from typing import Any

from render import (
    ROLES,
    SOURCES,
    container,
    containers,
    of_kind,
    one,
    pod_specs,
    refused,
    render,
)

sys.path.insert(0, str(SOURCES / "scripts/chart"))
import chart_pod

BINARY = os.environ.get("CIVILHUB_BIN")


def template(manifests: list[Any], role: str) -> Any:
    return one(manifests, "Deployment", f"hub-civilhub-{role}")["spec"]["template"]


def names(entries: list[Any]) -> list[str]:
    return [entry["name"] for entry in entries]


class Pods(unittest.TestCase):
    def test_labels_reach_everything_and_leave_selectors_alone(self) -> None:
        values = """
            commonLabels: {team: civil, app.kubernetes.io/name: other}
            podLabels: {mesh: "on", app.kubernetes.io/component: other}
            api: {podLabels: {mesh: "off"}}"""
        manifests = render("quick-start", values=values)
        self.assertEqual({m["metadata"]["labels"]["team"] for m in manifests}, {"civil"})
        for workload in (m for m in manifests if m["kind"] in ("Deployment", "StatefulSet")):
            labels = workload["spec"]["template"]["metadata"]["labels"]
            self.assertLessEqual(workload["spec"]["selector"]["matchLabels"].items(), labels.items())
            self.assertEqual(labels["mesh"], "off" if labels["app.kubernetes.io/component"] == "api" else "on")

    def test_a_role_adds_to_the_common_lists(self) -> None:
        values = """
            extraEnvFrom: [{secretRef: {name: all}}]
            sidecars: [{name: logs, image: logs}]
            initContainers: [{name: wait, image: wait}]
            router:
              extraEnvFrom: [{configMapRef: {name: own}}]
              sidecars: [{name: proxy, image: proxy}]
              initContainers: [{name: fetch, image: fetch}]
              extraVolumes: [{name: cache, emptyDir: {}}]
              extraVolumeMounts: [{name: cache, mountPath: /cache}]"""
        manifests = render("minimal", values=values)
        router, deliver = (template(manifests, role)["spec"] for role in ("router", "deliver"))
        self.assertEqual(names(containers(router)), ["wait", "fetch", "migrate", "partners", "router", "logs", "proxy"])
        self.assertEqual(names(containers(deliver)), ["wait", "migrate", "deliver", "logs"])
        self.assertEqual([len(spec["containers"][0]["envFrom"]) for spec in (router, deliver)], [2, 1])
        for spec, has_cache in ((router, True), (deliver, False)):
            self.assertEqual("cache" in names(spec["volumes"]), has_cache)
            self.assertEqual("cache" in names(spec["containers"][0]["volumeMounts"]), has_cache)

    def test_security_contexts_replace_single_fields(self) -> None:
        values = "{podSecurityContext: {supplementalGroups: [7]}, adapters: {securityContext: {readOnlyRootFilesystem: false}}}"
        manifests = render("minimal", values=values)
        for name, spec in pod_specs(manifests):
            self.assertEqual((spec["securityContext"]["supplementalGroups"], spec["securityContext"]["runAsNonRoot"]), ([7], True), name)
        for role in ROLES:
            context = container(manifests, role)["securityContext"]
            self.assertEqual((context["readOnlyRootFilesystem"], context["capabilities"]), (role != "adapters", {"drop": ["ALL"]}))

    def test_a_spread_constraint_selects_the_pods_of_its_role(self) -> None:
        values = "api: {topologySpreadConstraints: [{maxSkew: 2, topologyKey: rack, whenUnsatisfiable: DoNotSchedule}]}"
        manifests = render("minimal", values=values)
        (constraint,) = template(manifests, "api")["spec"]["topologySpreadConstraints"]
        self.assertEqual(constraint["labelSelector"]["matchLabels"]["app.kubernetes.io/component"], "api")
        self.assertEqual(len(template(manifests, "router")["spec"]["topologySpreadConstraints"]), 2)


class Files(unittest.TestCase):
    def test_partners_by_name_equal_partners_in_a_list(self) -> None:
        entry = {"file": "slug = 'a'", "network": {"ingress": ["10.1.0.0/16"]}, "credentials": {"existingSecret": "s", "files": ["k"]}}
        by_name, listed = ({"partners": partners} for partners in ({"a": entry}, [{"slug": "a", **entry}]))
        self.assertEqual(*(render("operator", sets=["partnerFiles=values"], values=json.dumps(one)) for one in (by_name, listed)))
        self.assertIn("either `file` or", refused("quick-start", values="partners: {a: {}}"))

    @unittest.skipUnless(BINARY, "CIVILHUB_BIN is not set")
    def test_own_files_add_to_the_built_in_ones(self) -> None:
        schema = (SOURCES / "schemas/donation/v1.json").read_text().replace("donation", "gift")
        rule = next((SOURCES / "config/rules").glob("*.toml"))
        files = {"schemas": {"gift/v1.json": schema}, "codes": {"gift_kind.csv": "code,name_zh\n1,物资\n"}, "rules": {rule.name: rule.read_text()}}
        manifests = render("minimal", values=json.dumps({"files": files}))
        self.assertNotEqual(*(template(one, "router")["metadata"]["annotations"] for one in (manifests, render("minimal"))))
        pod = chart_pod.Pod(one(manifests, "Deployment", "hub-civilhub-router"), manifests)
        with tempfile.TemporaryDirectory() as folder:
            root = Path(folder)
            chart_pod.lay_out(pod, root, SOURCES)
            for kind in files:
                link_like_a_kubelet(root / "etc/civilhub" / kind)
            for arguments, texts in ((["check"], []), (["schema", "list"], ["gift", "funeral-record"])):
                done = subprocess.run([BINARY, *arguments], cwd=root, env=chart_pod.environment(pod, root), capture_output=True, text=True, check=False)
                self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
                self.assertEqual([text for text in texts if text not in done.stdout], [])


def link_like_a_kubelet(folder: Path) -> None:
    """Moves a volume's files into a hidden folder, and links to them through `..data`."""
    entries, hidden = list(folder.iterdir()), folder / "..2027_01_01"
    hidden.mkdir()
    (folder / "..data").symlink_to(hidden.name)
    for entry in entries:
        entry.rename(hidden / entry.name)
        entry.symlink_to(f"..data/{entry.name}")


class Servers(unittest.TestCase):
    def test_a_bundled_server_and_an_existing_one_exclude_each_other(self) -> None:
        self.assertIn("two databases", refused("minimal", ["postgresql.enabled=true"]))
        self.assertIn("a second broker", refused("operator", ["rabbitmq.enabled=true"]))

    def test_keys_are_not_generated_for_an_existing_database(self) -> None:
        sets = ["postgresql.enabled=false", "store.existingSecret.name=db", "systems[0].slug=funeral"]
        self.assertIn("`keys.existingSecret.name` is missing", refused("quick-start", sets))

    def test_the_generated_key_follows_the_configured_cipher(self) -> None:
        for values, key in (("", r'aes = "[0-9a-f]{64}"'), ("configuration: {file: \"[keys]\\nsuite = 'sm4'\"}", r'sm4 = "[0-9a-f]{32}"')):
            secret = one(render("quick-start", values=values), "Secret", "hub-civilhub-generated")
            self.assertRegex(base64.b64decode(secret["data"]["keys.toml"]).decode(), key)

    def test_the_operator_reaches_the_management_port(self) -> None:
        rules = one(render("operator"), "NetworkPolicy", "hub-civilhub-rabbitmq")["spec"]["ingress"]
        (rule,) = (rule for rule in rules if rule["ports"][0]["port"] == 15672)
        self.assertIn("rabbitmq-system", str(rule["from"]))

    def test_routes_have_a_timeout_and_pushes_lose_the_gateways_request_id(self) -> None:
        for route in of_kind(render("gateway"), "HTTPRoute").values():
            for rule in route["spec"]["rules"]:
                self.assertEqual(rule["timeouts"], {"request": "300s"})
                self.assertEqual("X-Request-Id" in str(rule), rule["backendRefs"][0]["name"].endswith("-intake"))


if __name__ == "__main__":
    unittest.main()
