"""Where pods may run, and with what they pull their image: every pod that the chart makes."""

import json
import unittest

from render import ROLES, of_kind, pod_specs, render

PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
KEYS = ("nodeSelector", "tolerations", "affinity", "priorityClassName")


def placement(pool):
    nodes = {"nodeSelectorTerms": [{"matchExpressions": [{"key": pool, "operator": "Exists"}]}]}
    return {
        "nodeSelector": {pool: "true"},
        "tolerations": [{"key": pool, "operator": "Exists"}],
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": nodes}},
        "priorityClassName": pool,
    }


def placed(spec):
    return {key: spec[key] for key in KEYS if key in spec}


def pods(scenario, values, lake="ReadWriteMany"):
    values = {**values, "deliver": {**values.get("deliver", {}), "lake": {"accessModes": [lake]}}}
    return {name.removeprefix("hub-civilhub-"): spec for name, spec in pod_specs(render(scenario, values=json.dumps(values)))}


def broker(values):
    (cluster,) = of_kind(render("operator", values=json.dumps(values)), "RabbitmqCluster").values()
    return cluster["spec"]


class Hub(unittest.TestCase):
    def test_every_pod_takes_the_common_values(self):
        # Where all nodes are tainted, the migration never began, and with it no upgrade.
        values = {**placement("all"), "image": {"pullSecrets": ["pull"]}, "security": {"runAsUser": 7, "fsGroup": 8}}
        seen = set()
        for scenario in ("minimal", "sandbox"):
            for name, spec in pods(scenario, values).items():
                seen.add(name)
                self.assertEqual(placed(spec), placement("all"), f"{scenario}: {name}")
                self.assertIn({"name": "pull"}, spec["imagePullSecrets"], name)
                self.assertEqual((spec["securityContext"]["runAsUser"], spec["securityContext"]["fsGroup"]), (7, 8), name)
        self.assertEqual(seen, {*ROLES, "migrate", "test", "sandbox"})

    def test_a_value_of_a_role_wins_as_a_whole_and_for_that_role_alone(self):
        found = pods("minimal", {**placement("all"), "router": placement("own"), "api": {"nodeSelector": {"edge": "true"}}})
        self.assertEqual(placed(found.pop("router")), placement("own"))
        self.assertEqual(placed(found.pop("api")), {**placement("all"), "nodeSelector": {"edge": "true"}})
        for name, spec in found.items():
            self.assertEqual(placed(spec), placement("all"), name)

    def test_without_common_values_only_roles_with_their_own_are_placed(self):
        found = pods("minimal", {"router": placement("own")})
        self.assertEqual([name for name, spec in found.items() if placed(spec)], ["router"])

    def test_helm_test_runs_on_the_node_that_mounts_the_lake(self):
        test = pods("minimal", {"deliver": placement("own")}, "ReadWriteOnce")["test"]
        (term,) = test["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        self.assertEqual(term["labelSelector"]["matchLabels"]["app.kubernetes.io/component"], "deliver")
        self.assertEqual(test["tolerations"], placement("own")["tolerations"])


class Broker(unittest.TestCase):
    def test_it_takes_the_common_values_or_its_own(self):
        for pool, own in (("all", {}), ("own", placement("own"))):
            spec = broker({**placement("all"), "rabbitmq": {"operator": own}})
            found = placed({**spec, **spec["override"]["statefulSet"]["spec"]["template"]["spec"]})
            found["affinity"] = {"nodeAffinity": found["affinity"]["nodeAffinity"]}
            self.assertEqual(found, placement(pool))

    def test_its_nodes_keep_apart_whatever_else_is_asked_for(self):
        (apart,) = broker({})["affinity"]["podAntiAffinity"][PREFERRED]
        self.assertEqual(apart["podAffinityTerm"]["labelSelector"]["matchLabels"], {"app.kubernetes.io/name": "hub-civilhub-rabbitmq"})
        term = {"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "other"}}}
        asked = {PREFERRED: [{"weight": 1, "podAffinityTerm": term}], "requiredDuringSchedulingIgnoredDuringExecution": [term]}
        found = broker({"affinity": {"podAntiAffinity": asked}})["affinity"]["podAntiAffinity"]
        self.assertEqual(found, {**asked, PREFERRED: [*asked[PREFERRED], apart]})

    def test_its_image_has_pull_secrets_of_its_own(self):
        # Those of the hub would start the brokers of existing releases again.
        self.assertNotIn("imagePullSecrets", broker({"image": {"pullSecrets": ["hub"]}}))
        self.assertEqual(broker({"rabbitmq": {"operator": {"pullSecrets": ["pull"]}}})["imagePullSecrets"], [{"name": "pull"}])


if __name__ == "__main__":
    unittest.main()
