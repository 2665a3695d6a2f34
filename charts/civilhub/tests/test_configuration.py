"""Files are mounted whole, and the program itself reads them. CIVILHUB_BIN names it; without it that part is left out."""

import os
import sys
import unittest

from render import CHART, SCENARIOS, SOURCES, container, of_kind, one, render

sys.path.insert(0, str(SOURCES / "scripts/chart"))
import chart_config  # noqa: E402

BINARY = os.environ.get("CIVILHUB_BIN") or None


def faults(scenario, values="", binary=None):
    return chart_config.examine(render(scenario, values=values), binary, SOURCES)[0]


class Whole(unittest.TestCase):
    def test_the_file_of_the_chart_is_mounted_as_it_is(self):
        mounted = one(render("minimal"), "ConfigMap", "hub-civilhub-config")["data"]
        self.assertEqual(mounted, {"civilhub.toml": (CHART / "files/civilhub.toml").read_text()})

    def test_a_file_of_ones_own_too(self):
        text = "# {{ not a template }} ${NOR_A_VARIABLE}\n[log]\nlevel = \"info\"\n"
        values = "configuration:\n  file: |\n" + "".join(f"    {line}\n" for line in text.splitlines())
        self.assertEqual(one(render("minimal", values=values), "ConfigMap", "hub-civilhub-config")["data"]["civilhub.toml"], text)

    def test_no_template_writes_a_key_of_the_configuration(self):
        for path in (CHART / "templates").rglob("*"):
            if path.is_file():
                self.assertNotRegex(path.read_text(), r"(?m)^\s*\[(hub|bus|store|lake|http|paths|keys|router|log|env)\]\s*$", path.name)

    def test_partners_are_one_file_each(self):
        data = one(render("production"), "ConfigMap", "hub-civilhub-partners")["data"]
        self.assertEqual(sorted(data), ["bank-jlbank.toml", "bigdata-platform.toml", "internet-plus.toml"])

    def test_without_partners_those_of_the_image_are_not_taken(self):
        manifests = render("minimal", values="partners: []")
        self.assertEqual(one(manifests, "ConfigMap", "hub-civilhub-partners")["data"], {})
        env = {entry["name"]: entry.get("value") for entry in container(manifests, "router")["env"]}
        self.assertEqual(env["CIVILHUB__PATHS__PARTNERS"], "/etc/civilhub/partners")

    def test_an_adapter_is_a_whole_folder_beside_those_of_the_image(self):
        manifests = render("custom-adapters")
        for role in ("adapters", "router", "deliver", "api"):
            paths = {mount["mountPath"]: mount["name"] for mount in container(manifests, role)["volumeMounts"]}
            self.assertIn("/usr/share/civilhub/adapters/night-shelter", paths)
            self.assertIn("/usr/share/civilhub/adapters/county-registry", paths)
        self.assertEqual(sorted(one(manifests, "ConfigMap", "hub-civilhub-adapter-night-shelter")["data"]), ["adapter.toml", "rz.vrl"])

    def test_pods_start_again_when_a_text_changes(self):
        def checksum(values=""):
            pod = one(render("minimal", values=values), "Deployment", "hub-civilhub-router")["spec"]["template"]
            return pod["metadata"]["annotations"]["checksum/configuration"]

        self.assertNotEqual(checksum(), checksum("configuration: {file: \"[log]\\nlevel = 'warn'\"}"))
        self.assertEqual(checksum(), checksum("router: {replicas: 4}"))

    def test_the_systems_of_the_values_are_those_of_the_hub(self):
        env = {entry["name"]: entry.get("value") for entry in container(render("production"), "adapters")["env"]}
        self.assertEqual(env["CIVILHUB__HUB__SYSTEMS"], "funeral,fund-payment,urban-dibao,assist-hall,disaster-report")


class Checked(unittest.TestCase):
    """Every scenario is good; each kind of mistake is found."""

    def test_every_scenario(self):
        for scenario in SCENARIOS:
            with self.subTest(scenario=scenario):
                found = chart_config.examine(render(scenario), BINARY, SOURCES)
                self.assertEqual((found.faults, found.notes), ([], []), "values that people begin with")

    @unittest.skipUnless(BINARY, "CIVILHUB_BIN is not set")
    def test_the_program_names_a_wrong_key(self):
        told = "\n".join(faults("minimal", "configuration: {file: \"[bus]\\npartitoins = 3\"}", BINARY))
        self.assertIn("`bus.partitoins`", told)
        self.assertIn("did you mean `bus.partitions`", told)

    @unittest.skipUnless(BINARY, "CIVILHUB_BIN is not set")
    def test_the_program_reads_partners_and_adapters(self):
        told = "\n".join(faults("minimal", "partners: [{slug: bank-x, file: \"slug = 'bank-x'\"}]", BINARY))
        self.assertIn("bank-x.toml", told)
        values = "systems: [{slug: odd, adapter: {files: {adapter.toml: \"[system]\\nslug = 'odd'\"}}}]"
        self.assertIn("odd/adapter.toml", "\n".join(faults("minimal", values, BINARY)))

    def test_a_missing_credential(self):
        told = faults("minimal", "systems: [{slug: urban-dibao}]")
        self.assertEqual([fault for fault in told if "URBAN_DIBAO_URL" in fault and "hub-civilhub-adapters" in fault], told)
        self.assertTrue(told)

    def test_push_that_is_not_said(self):
        values = "systems: [{slug: disaster-report, credentials: {existingSecret: s, env: {DISASTER_REPORT_SECRET: k}}}]"
        self.assertIn("push: true", "\n".join(faults("minimal", values)))

    def test_a_file_that_is_not_mounted(self):
        values = "partners: [{slug: p, file: \"[transport]\\nkind = 'mailbox'\\ntoken_file = \\\"/run/secrets/civilhub/partners/p/token\\\"\"}]"
        self.assertIn("/run/secrets/civilhub/partners/p/token", "\n".join(faults("minimal", values)))

    def test_a_network_that_is_not_the_one_of_the_file(self):
        text = "[transport]\\nkind = 'webhook'\\nurl = 'https://b.example:8443/x'\\nallow = ['10.1.0.0/16']"
        values = f"partners: [{{slug: p, file: \"{text}\", network: {{egress: [{{cidrs: [10.9.0.0/16], ports: [443]}}]}}}}]"
        told = "\n".join(faults("minimal", values))
        for part in ("names 10.1.0.0/16", "open to 10.9.0.0/16", "port 8443"):
            self.assertIn(part, told)

    def test_a_partner_that_takes_files(self):
        def told(url, more=""):
            share = "extraVolumes: [{name: p, nfs: {server: n, path: /p}}]\nextraVolumeMounts: [{name: p, mountPath: /mnt/p}]"
            return faults("minimal", f"{share}\npartners: [{{slug: p, file: \"[transport]\\nkind = 'file'\\nurl = '{url}'\"{more}}}]")

        self.assertEqual(told("file:///mnt/p"), [])
        # Its files counted as delivered, and went with the pod.
        self.assertIn("the folder of `p` is on no volume", "\n".join(told("file:///var/lib/civilhub/outbox")))
        self.assertIn("no network policy opens its server", "\n".join(told("sftp://hub@10.1.0.7/drop")))
        self.assertEqual(told("sftp://hub@10.1.0.7/drop", ", network: {egress: [{cidrs: [10.1.0.7/32], ports: [22]}]}"), [])

    def test_an_archive_that_would_go_with_the_pod(self):
        def told(place):
            return faults("minimal", f"configuration: {{file: \"[retention]\\narchive = '{place}'\"}}")

        for place in ("/var/lib/civilhub/archive", "/mnt/nowhere"):
            self.assertIn("`retention.archive` is on no volume", "\n".join(told(place)))
        self.assertEqual(told("s3://civil/archive"), [])

    def test_a_lake_that_would_go_with_the_pod(self):
        """Without a `lake.url` it was called good, and rows that had their receipts went with the pod."""
        without = "deliver: {lake: {enabled: false}}\n"
        self.assertIn("the lake is on no volume", "\n".join(faults("minimal", without)))
        self.assertEqual(faults("minimal", without + "partners: []"), [])
        self.assertEqual(faults("minimal", without + "configuration: {file: \"[lake]\\nurl = 's3://civil/lake'\"}"), [])

    def test_more_routers_than_partitions(self):
        self.assertIn("`bus.partitions` is 16", "\n".join(faults("minimal", "router: {replicas: 17}")))

    def test_a_variable_of_a_partner_that_no_secret_gives(self):
        text = "[transport]\\nkind = 'webhook'\\nurl = 'https://b.example/x'\\nsecret = '${P_SECRET}'\\n[query]\\nurl = '${P_QUERY_URL}'"
        told = "\n".join(faults("minimal", f"partners: [{{slug: p, file: \"{text}\"}}]"))
        self.assertIn("p.toml needs the variable P_SECRET", told)
        self.assertIn("p.toml needs the variable P_QUERY_URL", told)
        given = f"partners: [{{slug: p, file: \"{text}\", credentials: {{existingSecret: s, env: {{P_QUERY_URL: url}}}}}}]"
        self.assertNotIn("P_QUERY_URL", "\n".join(faults("minimal", given)))

    def test_partners_of_the_image_that_the_values_speak_of(self):
        self.assertEqual(faults("minimal", "{partnerFiles: image, partners: []}"), [], "the others wait in their mailboxes")
        network = "{egress: [{cidrs: [10.1.0.0/16], ports: [443]}]}"
        told = faults("minimal", f"{{partnerFiles: image, partners: [{{slug: bank-jlbank, network: {network}}}]}}")
        self.assertEqual(len(told), 1)
        self.assertIn("needs the variable BANK_JLBANK_SECRET", told[0])

    def test_a_dataset_that_nobody_receives(self):
        def notes(values):
            return chart_config.examine(render("minimal", values=values), None, SOURCES).notes

        self.assertEqual(notes(""), [])
        self.assertIn("no partner receives `funeral-record`", "\n".join(notes("partners: []")))

    def test_an_unknown_system(self):
        self.assertIn("no adapter `funreal`", "\n".join(faults("minimal", "systems: [{slug: funreal}]")))


if __name__ == "__main__":
    unittest.main()
