"""Scaling, metrics, alerts, dashboard: names of metrics are those of the hub."""

import json
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

import yaml
from render import CHART, ROLES, SOURCES, container, metric_names, metrics_in, of_kind, one, render

RULES = yaml.safe_load((CHART / "files/civilhub.rules.yaml").read_text())
ALERTS = [rule for group in RULES["groups"] for rule in group["rules"] if "alert" in rule]


def anchors(path):
    """The links that the headings of a page make."""
    heads = re.findall(r"^#+ (.*)$", path.read_text(), re.M)
    return {re.sub(r"[^\w\- ]", "", head.lower()).replace(" ", "-") for head in heads}


def promtool(groups, series, **case):
    """The finished process of one case; `series` have a value a minute."""
    given = [{"series": name, "values": values} for name, values in series.items()]
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "rules.yaml").write_text(yaml.safe_dump({"groups": groups}))
        cases = {"rule_files": ["rules.yaml"], "tests": [{"interval": "1m", "input_series": given, **case}]}
        Path(folder, "cases.yaml").write_text(yaml.safe_dump(cases))
        return subprocess.run(["promtool", "test", "rules", "cases.yaml"], cwd=folder, capture_output=True, text=True, timeout=120)


class Scaling(unittest.TestCase):
    def test_keda_asks_for_the_age_of_the_oldest_message(self):
        spec = one(render("production"), "ScaledObject", "hub-civilhub-router")["spec"]
        self.assertEqual(set(spec) - {"advanced", "fallback", "pollingInterval"}, {"scaleTargetRef", "minReplicaCount", "maxReplicaCount", "triggers"})
        self.assertEqual(spec["scaleTargetRef"]["name"], "hub-civilhub-router")
        trigger = spec["triggers"][0]
        self.assertEqual((trigger["type"], trigger["metricType"], trigger["metadata"]["threshold"]), ("prometheus", "Value", "30"))
        self.assertEqual(metrics_in(trigger["metadata"]["query"]), {"civilhub_queue_oldest_seconds"})
        self.assertIn('namespace="civil"', trigger["metadata"]["query"])

    def test_hpa_knows_age_and_cpu(self):
        spec = one(render("existing-broker"), "HorizontalPodAutoscaler", "hub-civilhub-router")["spec"]
        self.assertEqual([metric["type"] for metric in spec["metrics"]], ["External", "Resource"])
        self.assertEqual(spec["metrics"][0]["external"]["metric"]["name"], "civilhub_records_oldest_seconds")
        self.assertEqual(spec["metrics"][0]["external"]["target"], {"type": "Value", "value": "60"})

    def test_one_scaler_for_a_role(self):
        for scenario in ("production", "existing-broker", "minimal"):
            manifests = render(scenario)
            targets = [m["spec"]["scaleTargetRef"]["name"] for m in manifests if m["kind"] in ("HorizontalPodAutoscaler", "ScaledObject")]
            self.assertEqual(len(targets), len(set(targets)))
            self.assertFalse({"hub-civilhub-adapters", "hub-civilhub-deliver"} & set(targets))


class Metrics(unittest.TestCase):
    def test_the_monitor_finds_the_service(self):
        manifests = render("production")
        monitor = one(manifests, "ServiceMonitor", "hub-civilhub")
        self.assertEqual(monitor["metadata"]["labels"]["release"], "prometheus")
        wanted = monitor["spec"]["selector"]["matchLabels"].items()
        found = [n for n, s in of_kind(manifests, "Service").items() if wanted <= s["metadata"]["labels"].items()]
        self.assertEqual(found, ["hub-civilhub-metrics"])
        endpoint = monitor["spec"]["endpoints"][0]
        ports = [port["name"] for port in one(manifests, "Service", found[0])["spec"]["ports"]]
        self.assertEqual((endpoint["path"], endpoint["port"] in ports), ("/metrics", True))

    def test_alerts_and_dashboard_name_metrics_that_exist(self):
        known = metric_names()
        self.assertGreater(len(known), 20)
        for rule in (rule for group in RULES["groups"] for rule in group["rules"]):
            recorded = {other["record"] for group in RULES["groups"] for other in group["rules"] if "record" in other}
            self.assertLessEqual(metrics_in(rule["expr"]), known | recorded, rule.get("alert"))
        dashboard = json.loads((CHART / "files/dashboard.json").read_text())
        used = set()
        for panel in dashboard["panels"]:
            for target in panel.get("targets", []):
                used |= metrics_in(target["expr"])
                self.assertIn('namespace="$namespace"', target["expr"], panel["title"])
        self.assertLessEqual(used, known)
        self.assertGreater(len(used), 15)

    def test_every_alert_says_what_to_do(self):
        self.assertGreater(len(ALERTS), 10)
        self.assertEqual(len({rule["alert"] for rule in ALERTS}), len(ALERTS))
        for rule in ALERTS:
            self.assertRegex(rule["labels"]["severity"], r"^[a-z]+$", rule["alert"])
            self.assertTrue(rule["annotations"].get("summary"), rule["alert"])
            link = rule["annotations"]["runbook_url"]
            page, _, anchor = link.partition("#")
            self.assertTrue(anchor, rule["alert"])
            if page.startswith("docs/"):
                self.assertIn(anchor, anchors(SOURCES / page), rule["alert"])

    def test_the_alert_of_memory_lies_below_the_limit_of_every_role(self):
        """The limit of api and exchange was 256 MiB, and the alert began at 400."""
        rule = next(rule for rule in ALERTS if rule["alert"] == "CivilhubMemory")
        begins = int(re.search(r"> (\d+) \* 1024 \* 1024$", rule["expr"])[1])
        manifests = render("minimal")
        for role in ROLES:
            limit = container(manifests, role)["resources"]["limits"]["memory"]
            self.assertGreater(int(limit.removesuffix("Mi")), begins, role)

    def test_the_rules_are_mounted_whole(self):
        rule = one(render("operator", ["serviceMonitor.enabled=false"]), "PrometheusRule", "hub-civilhub")
        self.assertEqual(rule["spec"], RULES)
        moved = one(render("production"), "PrometheusRule", "hub-civilhub")
        links = [r["annotations"]["runbook_url"] for g in moved["spec"]["groups"] for r in g["rules"] if "alert" in r]
        self.assertTrue(all("wiki.civil-affairs.example" in link for link in links if "operations" in link), links)

    def test_a_hub_in_another_namespace_neither_hides_nor_raises_an_alert(self):
        series = {
            'civilhub_build_info{namespace="sandbox"}': "1x20",
            'civilhub_books_gap_records{namespace="sandbox"}': "0x20",
            'civilhub_books_gap_records{namespace="civil"}': "7x20",
            'civilhub_queue_oldest_seconds{namespace="sandbox", queue="records.0"}': "900x20",
        }
        firing = [{"labels": f'{{alertname="Civilhub{name}", namespace="civil"}}', "value": 1} for name in ("Down", "BooksGap")]
        case = {"expr": "count by (alertname, namespace) (ALERTS)", "eval_time": "20m", "exp_samples": firing}
        groups = one(render("operator"), "PrometheusRule", "hub-civilhub")["spec"]["groups"]
        done = promtool(groups, series, promql_expr_test=[case])
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_the_copy_of_the_rules_is_the_one_of_the_sources(self):
        original = SOURCES / "config/alerts/civilhub.rules.yaml"
        if not original.exists():
            self.skipTest("the sources have no rule file")
        self.assertEqual((CHART / "files/civilhub.rules.yaml").read_bytes(), original.read_bytes(), f"cp {original} there")

    def test_panels_tell_of_sources_that_all_stand_and_of_a_code_that_is_new(self):
        panels = json.loads((CHART / "files/dashboard.json").read_text())["panels"]
        series = {
            'civilhub_source_last_success_timestamp_seconds{namespace="civil", system="funeral"}': "0x70",
            'civilhub_dead_letters_total{namespace="civil", stage="map", code="CH-3105"}': "_x65 40x5",
        }
        # For an answer without a series Grafana would go on showing the last number.
        shown = {"Systems read": {"labels": "{}", "value": 0}, "Set aside": {"labels": '{stage="map", code="CH-3105"}', "value": 40}}
        cases = []
        for title, sample in shown.items():
            query = next(panel for panel in panels if panel["title"].startswith(title))["targets"][0]["expr"]
            cases.append({"expr": query.replace("$namespace", "civil"), "eval_time": "70m", "exp_samples": [sample]})
        done = promtool([], series, promql_expr_test=cases)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_the_dashboard_is_whole(self):
        found = one(render("production"), "ConfigMap", "hub-civilhub-dashboard")
        self.assertEqual(found["metadata"]["labels"]["grafana_dashboard"], "1")
        self.assertEqual(found["data"]["civilhub.json"], (CHART / "files/dashboard.json").read_text())
        panels = json.loads(found["data"]["civilhub.json"])["panels"]
        self.assertEqual(len({panel["id"] for panel in panels}), len(panels))
        places = [tuple(panel["gridPos"].values()) for panel in panels]
        self.assertEqual(len(set(places)), len(places), "no panel lies on another")


class Broker(unittest.TestCase):
    # The fields of RabbitmqCluster v1beta1 that the chart uses.
    FIELDS = {"replicas", "image", "resources", "persistence", "rabbitmq", "affinity", "tolerations", "override"}

    def test_the_operator_makes_what_the_hub_needs(self):
        manifests = render("operator")
        cluster = one(manifests, "RabbitmqCluster", "hub-civilhub-rabbitmq")
        self.assertEqual(cluster["apiVersion"], "rabbitmq.com/v1beta1")
        self.assertLessEqual(set(cluster["spec"]), self.FIELDS)
        self.assertEqual(cluster["spec"]["rabbitmq"]["additionalPlugins"], ["rabbitmq_consistent_hash_exchange"])
        self.assertEqual(cluster["spec"]["persistence"], {"storage": "50Gi", "storageClassName": "fast"})
        self.assertTrue(cluster["spec"]["rabbitmq"]["additionalConfig"].startswith("cluster_partition_handling"))

    def test_the_address_is_put_together_by_the_pod(self):
        pod = one(render("operator"), "Deployment", "hub-civilhub-router")["spec"]["template"]["spec"]
        env = {entry["name"]: entry for entry in pod["containers"][0]["env"]}
        self.assertEqual(env["RABBITMQ_PASSWORD"]["valueFrom"]["secretKeyRef"], {"name": "hub-civilhub-rabbitmq-default-user", "key": "password"})
        address = env["CIVILHUB__BUS__URL"]["value"]
        self.assertEqual(address, "amqp://$(RABBITMQ_USERNAME):$(RABBITMQ_PASSWORD)@hub-civilhub-rabbitmq.civil.svc:5672/%2f")
        order = list(env)
        self.assertLess(order.index("RABBITMQ_PASSWORD"), order.index("CIVILHUB__BUS__URL"), "only what stands before is expanded")

    def test_an_existing_broker_makes_none(self):
        for scenario in ("minimal", "production", "existing-broker", "sandbox"):
            self.assertEqual(of_kind(render(scenario), "RabbitmqCluster"), {})


if __name__ == "__main__":
    unittest.main()
