"""One Deployment per role, and what differs between them."""

import unittest

from render import ROLES, container, containers, of_kind, one, pod_specs, refused, render


class Roles(unittest.TestCase):
    def test_one_deployment_per_role_and_its_command(self):
        manifests = render("minimal")
        self.assertEqual(sorted(of_kind(manifests, "Deployment")), sorted(f"hub-civilhub-{role}" for role in ROLES))
        for role in ROLES:
            self.assertEqual(container(manifests, role)["args"], ["serve", role])

    def test_drop_folders_for_one_pod_are_handed_over_by_ending(self):
        spec = one(render("minimal"), "Deployment", "hub-civilhub-adapters")["spec"]
        self.assertEqual((spec["replicas"], spec["strategy"]), (1, {"type": "Recreate"}))

    def test_every_role_can_have_three_replicas(self):
        roles = (*ROLES, "supervision")
        shared = [f"{volume}.accessModes[0]=ReadWriteMany" for volume in ("adapters.inbox", "deliver.lake")]
        manifests = render("minimal", sets=[f"{role}.replicas=3" for role in roles] + shared)
        for role in roles:
            spec = one(manifests, "Deployment", f"hub-civilhub-{role}")["spec"]
            self.assertEqual((spec["replicas"], spec["strategy"]["type"]), (3, "RollingUpdate"), role)
            self.assertEqual(container(manifests, role)["args"], ["serve", role])
            self.assertIn(f"hub-civilhub-{role}", of_kind(manifests, "PodDisruptionBudget"))

    def test_an_upgrade_may_reuse_values_without_the_newer_keys(self):
        manifests = render("minimal", sets=["supervision=null", "adapters.replicas=null", "exchange.replicas=null"])
        self.assertEqual(of_kind(manifests, "Deployment"), of_kind(render("minimal"), "Deployment"))

    def test_several_adapters_need_shared_drop_folders(self):
        self.assertIn("only one pod can mount the drop folders", refused("minimal", sets=["adapters.replicas=2"]))

    def test_the_sandbox_has_no_exchange(self):
        self.assertEqual(of_kind(render("sandbox", sets=["exchange.enabled=true"]), "Deployment").keys(), {"hub-civilhub-sandbox"})

    def test_others_are_replaced_without_a_gap(self):
        manifests = render("minimal")
        for role in ("router", "exchange", "api"):
            strategy = one(manifests, "Deployment", f"hub-civilhub-{role}")["spec"]["strategy"]
            self.assertEqual(strategy["rollingUpdate"], {"maxUnavailable": 0, "maxSurge": 1})

    def test_a_router_has_time_to_read_the_person_index(self):
        """Nine million source records take 18 minutes, and the rollout counted as failed after Kubernetes' ten."""
        spec = one(render("minimal"), "Deployment", "hub-civilhub-router")["spec"]
        self.assertGreater(spec.get("progressDeadlineSeconds", 600), 18 * 60)

    def test_a_lake_for_one_pod_is_handed_over_by_ending(self):
        def strategy(scenario):
            return one(render(scenario), "Deployment", "hub-civilhub-deliver")["spec"]["strategy"]["type"]

        self.assertEqual(strategy("minimal"), "Recreate")
        self.assertEqual(strategy("production"), "RollingUpdate", "ReadWriteMany")

    def test_replicas_are_left_to_the_autoscaler(self):
        manifests = render("production")
        self.assertNotIn("replicas", one(manifests, "Deployment", "hub-civilhub-router")["spec"])
        self.assertNotIn("replicas", one(manifests, "Deployment", "hub-civilhub-api")["spec"])
        self.assertEqual(one(manifests, "Deployment", "hub-civilhub-deliver")["spec"]["replicas"], 2)

    def test_a_suspended_hub_has_no_pods_and_nothing_that_makes_some(self):
        manifests = render("production", sets=["suspend=true"])
        self.assertEqual({d["spec"]["replicas"] for d in of_kind(manifests, "Deployment").values()}, {0})
        self.assertEqual((of_kind(manifests, "HorizontalPodAutoscaler"), of_kind(manifests, "Job")), ({}, {}))
        paused = "autoscaling.keda.sh/paused-replicas"
        self.assertEqual(one(manifests, "ScaledObject", "hub-civilhub-router")["metadata"]["annotations"][paused], "0")
        self.assertNotIn(paused, one(render("production"), "ScaledObject", "hub-civilhub-router")["metadata"].get("annotations", {}))

    def test_selectors_fit_the_labels_of_the_pods_and_nothing_else(self):
        manifests = render("production")
        selectors = []
        for name, deployment in of_kind(manifests, "Deployment").items():
            selector = deployment["spec"]["selector"]["matchLabels"]
            self.assertLessEqual(selector.items(), deployment["spec"]["template"]["metadata"]["labels"].items(), name)
            selectors.append(tuple(sorted(selector.items())))
        self.assertEqual(len(set(selectors)), len(selectors))

    def test_services_find_their_pods(self):
        manifests = render("production")
        labels = {n: d["spec"]["template"]["metadata"]["labels"] for n, d in of_kind(manifests, "Deployment").items()}

        def found(service):
            selector = one(manifests, "Service", service)["spec"]["selector"]
            return sorted(name for name, have in labels.items() if selector.items() <= have.items())

        self.assertEqual(found("hub-civilhub-api"), ["hub-civilhub-api"])
        self.assertEqual(found("hub-civilhub-intake"), ["hub-civilhub-adapters"])
        self.assertEqual(found("hub-civilhub-metrics"), sorted(labels))


class Life(unittest.TestCase):
    def test_probes_ask_the_pages_of_the_hub(self):
        manifests = render("minimal")
        for role in ROLES:
            probes = container(manifests, role)
            self.assertEqual(probes["livenessProbe"]["httpGet"], {"path": "/livez", "port": "http"})
            self.assertEqual(probes["readinessProbe"]["httpGet"], {"path": "/readyz", "port": "http"})
            self.assertEqual(probes["startupProbe"]["httpGet"]["path"], "/livez")
            self.assertGreaterEqual(probes["startupProbe"]["failureThreshold"] * probes["startupProbe"]["periodSeconds"], 300)
            # /readyz itself takes up to two seconds to say no.
            self.assertGreater(probes["readinessProbe"]["timeoutSeconds"], 2)

    def test_the_drain_is_shorter_than_the_grace_period(self):
        for name, spec in pod_specs(render("production")):
            if spec["containers"][0].get("args", [""])[0] != "serve":
                continue
            wait = spec["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"]
            # 25 s at most for the batches (src/roles.rs), then bus and store are closed.
            self.assertGreaterEqual(spec["terminationGracePeriodSeconds"], wait + 25 + 5, name)

    def test_old_clusters_know_no_sleep(self):
        self.assertNotIn("lifecycle", container(render("minimal", flags=["--kube-version", "1.28.0"]), "api"))

    def test_no_router_and_no_api_starts_with_a_bad_partner_file(self):
        for role in ("router", "api"):
            pod = one(render("minimal"), "Deployment", f"hub-civilhub-{role}")["spec"]["template"]["spec"]
            look, hub = pod["initContainers"][-1], pod["containers"][0]
            self.assertEqual((look["args"], look["env"], look["volumeMounts"]), (["partner", "list"], hub["env"], hub["volumeMounts"]))

    def test_a_variable_that_is_set_twice_stands_once(self):
        """Helm 4 could not apply the pods."""
        values = "extraEnv: [{name: A, value: all}, {name: B, value: $(A)}, {name: CIVILHUB__HUB__DATA, value: /$(B)}]\nrouter: {extraEnv: [{name: A, value: '1'}]}"
        variables = container(render("minimal", values=values), "router")["env"]
        found = [(entry["name"], entry["value"]) for entry in variables if entry["name"] in ("A", "B", "CIVILHUB__HUB__DATA")]
        self.assertEqual(found, [("A", "1"), ("B", "$(A)"), ("CIVILHUB__HUB__DATA", "/$(B)")])

    def test_pull_secrets_as_a_parent_chart_writes_them(self):
        manifests = render("minimal", values="global: {imagePullSecrets: [{name: a}, b]}")
        pod = one(manifests, "Deployment", "hub-civilhub-api")["spec"]["template"]["spec"]
        self.assertEqual(pod["imagePullSecrets"], [{"name": "a"}, {"name": "b"}])
        render("minimal", values="global: {imagePullSecrets: null}")

    def test_init_containers_migrate_on_install(self):
        manifests = render("minimal")
        for role in ROLES:
            init = one(manifests, "Deployment", f"hub-civilhub-{role}")["spec"]["template"]["spec"]["initContainers"]
            self.assertEqual([entry["args"] for entry in init], [["migrate"]] + [["partner", "list"]] * (role in ("router", "api")))
            self.assertEqual([entry["name"] for entry in init[0]["env"]], ["CIVILHUB__STORE__URL"])

    def test_a_hook_migrates_before_an_upgrade(self):
        job = one(render("minimal", flags=["--is-upgrade"]), "Job", "hub-civilhub-migrate")
        self.assertEqual(job["metadata"]["annotations"]["helm.sh/hook"], "pre-upgrade")
        self.assertIn("before-hook-creation", job["metadata"]["annotations"]["helm.sh/hook-delete-policy"])
        pod = job["spec"]["template"]["spec"]
        self.assertEqual((pod["containers"][0]["args"], pod["restartPolicy"]), (["migrate"], "Never"))

    def test_the_hook_needs_nothing_that_the_upgrade_brings(self):
        # Resources that are no hooks come after it; a name that nothing in the release has is yours, and there already.
        for scenario, sets in (("tls", ()), ("tls", ["serviceAccount.name=civil"]), ("existing-broker", ())):
            manifests = render(scenario, sets=sets)
            later = {(m["kind"], m["metadata"]["name"]) for m in manifests if "helm.sh/hook" not in m["metadata"].get("annotations", {})}
            pod = one(manifests, "Job", "hub-civilhub-migrate")["spec"]["template"]["spec"]
            needed = {("ServiceAccount", pod["serviceAccountName"])}
            needed |= {("ConfigMap", v["configMap"]["name"]) for v in pod["volumes"] if "configMap" in v}
            needed |= {("PersistentVolumeClaim", v["persistentVolumeClaim"]["claimName"]) for v in pod["volumes"] if "persistentVolumeClaim" in v}
            self.assertEqual(needed & later, set(), scenario)
            self.assertFalse([volume for volume in pod["volumes"] if "projected" in volume], scenario)

    def test_the_account_of_the_hook_is_there_before_it(self):
        manifests = render("tls")
        job, account = (one(manifests, kind, "hub-civilhub-migrate") for kind in ("Job", "ServiceAccount"))
        self.assertEqual(job["spec"]["template"]["spec"]["serviceAccountName"], account["metadata"]["name"])
        weights = [int(m["metadata"]["annotations"]["helm.sh/hook-weight"]) for m in (account, job)]
        self.assertLess(*weights)

    def test_helm_test_reads_configuration_and_store(self):
        pod = one(render("minimal"), "Pod", "hub-civilhub-test")
        self.assertEqual(pod["metadata"]["annotations"]["helm.sh/hook"], "test")
        self.assertEqual([entry["args"] for entry in containers(pod["spec"])], [["check"], ["doctor"], ["dead", "list"], ["--version"]])

    def test_helm_test_has_what_the_doctor_asks_for(self):
        pod = one(render("production"), "Pod", "hub-civilhub-test")["spec"]
        names = {entry["name"] for entry in pod["initContainers"][1]["env"]}
        self.assertLessEqual({"URBAN_DIBAO_URL", "ASSIST_HALL_TOKEN", "DISASTER_REPORT_SECRET"}, names)
        self.assertIn("sftp-key", str(one(render("custom-adapters"), "Pod", "hub-civilhub-test")["spec"]["volumes"]))

    def test_budgets_only_where_a_pod_can_be_spared(self):
        self.assertEqual(sorted(of_kind(render("minimal"), "PodDisruptionBudget")), ["hub-civilhub-api", "hub-civilhub-router"])
        budgets = of_kind(render("production"), "PodDisruptionBudget")
        self.assertEqual(sorted(budgets), ["hub-civilhub-api", "hub-civilhub-deliver", "hub-civilhub-router"])
        self.assertTrue(all(budget["spec"]["maxUnavailable"] == 1 for budget in budgets.values()))

    def test_pods_of_a_role_are_spread(self):
        spec = one(render("production"), "Deployment", "hub-civilhub-router")["spec"]["template"]["spec"]
        keys = {entry["topologyKey"]: entry for entry in spec["topologySpreadConstraints"]}
        self.assertEqual(sorted(keys), ["kubernetes.io/hostname", "topology.kubernetes.io/zone"])
        self.assertEqual(keys["kubernetes.io/hostname"]["whenUnsatisfiable"], "DoNotSchedule")
        self.assertEqual(keys["kubernetes.io/hostname"]["labelSelector"]["matchLabels"]["app.kubernetes.io/component"], "router")


class Sandbox(unittest.TestCase):
    def test_it_is_one_pod_and_asks_for_nothing(self):
        manifests = render("sandbox")
        self.assertEqual(sorted(of_kind(manifests, "Deployment")), ["hub-civilhub-sandbox"])
        pod = one(manifests, "Deployment", "hub-civilhub-sandbox")["spec"]["template"]["spec"]
        self.assertEqual(pod["containers"][0]["args"], ["demo", "--persons", "500", "--seed", "7"])
        self.assertNotIn("secretKeyRef", str(manifests))
        for kind in ("Job", "PersistentVolumeClaim", "RabbitmqCluster", "Secret"):
            self.assertEqual(of_kind(manifests, kind), {})

    def test_large_numbers_stay_whole(self):
        manifests = render("sandbox", values="sandbox: {persons: 1000000, seed: 20170703}")
        self.assertEqual(container(manifests, "sandbox")["args"], ["demo", "--persons", "1000000", "--seed", "20170703"])

    def test_nothing_leaves_it(self):
        policies = of_kind(render("sandbox"), "NetworkPolicy").values()
        self.assertFalse([policy for policy in policies if policy["spec"].get("egress")])
        self.assertTrue(any("Egress" in policy["spec"]["policyTypes"] for policy in policies))

    def test_a_production_release_has_no_trace_of_it(self):
        self.assertNotIn("demo", str(render("production")))


if __name__ == "__main__":
    unittest.main()
