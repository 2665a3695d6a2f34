"""What is reached from outside: the partner API by the partners' host, the console by its own, all else by nobody."""

import re
import unittest
from collections.abc import Iterator
from typing import Any

from render import SOURCES, of_kind, one, render

Manifests = list[dict[str, Any]]
PARTNERS, OFFICERS = "hub.civil-affairs.example", "console.civil-affairs.example"
API = ("src/http/api/v1/*.rs", "src/http/api/soap/*.rs", "src/delivery/dispatcher/mailbox/routes.rs")
PAGES = ("src/http/console/pages/portal/mod.rs", "src/http/console/pages/notices.rs")
PUSH = ("src/ingest/sources/http_push/handler.rs",)


def routes(*patterns: str) -> set[str]:
    """Every path that the files of the program answer."""
    texts = [file.read_text() for pattern in patterns for file in SOURCES.glob(pattern)]
    return {route for text in texts for route in re.findall(r'\.route\("(/[^"]*)"', text)}


def places(manifests: Manifests) -> Iterator[tuple[str, str, str]]:
    """Host, path and service of everything that an Ingress or an HTTPRoute opens."""
    for ingress in of_kind(manifests, "Ingress").values():
        for rule in ingress["spec"]["rules"]:
            for path in rule["http"]["paths"]:
                assert path["pathType"] == "Prefix" or path["path"] in routes(*API), "only a whole route may be left to the controller"
                yield rule["host"], path["path"], path["backend"]["service"]["name"]
    for route in of_kind(manifests, "HTTPRoute").values():
        for rule in route["spec"]["rules"]:
            for match in rule["matches"]:
                assert match["path"]["type"] == "PathPrefix"
                yield route["spec"]["hostnames"][0], match["path"]["value"], rule["backendRefs"][0]["name"]


def service(manifests: Manifests, host: str, route: str) -> str | None:
    """Who answers a route under a host, as controllers choose: whole segments, the longest first."""
    fits = [(len(path), name) for at, path, name in places(manifests) if at == host and f"{route}/".startswith(path.rstrip("/") + "/")]
    return max(fits)[1].removeprefix("hub-civilhub-") if fits else None


class Hosts(unittest.TestCase):
    SCENARIOS = ("production", "gateway")

    def test_partners_reach_their_whole_api(self) -> None:
        self.assertGreater(len(routes(*API)), 40)
        for scenario in (*self.SCENARIOS, "tls"):
            found = {route: service(render(scenario), PARTNERS, route) for route in routes(*API, *PAGES)}
            self.assertEqual([route for route, name in found.items() if name != "api"], [], scenario)

    def test_no_prefix_has_a_dot(self) -> None:
        """ingress-nginx 1.12.0 refused the whole Ingress, and so the release, for `/v1/openapi.json`."""
        for ingress in of_kind(render("production"), "Ingress").values():
            for path in ingress["spec"]["rules"][0]["http"]["paths"]:
                if path["pathType"] != "ImplementationSpecific":
                    self.assertRegex(path["path"], r"^/[A-Za-z0-9_/-]*$")

    def test_pushed_records_lead_to_the_one_adapters_process(self) -> None:
        for scenario in self.SCENARIOS:
            self.assertEqual({service(render(scenario), PARTNERS, route) for route in routes(*PUSH)}, {"intake"}, scenario)

    def test_partners_reach_nothing_else(self) -> None:
        others = routes("src/http/api/**/*.rs", "src/http/console/**/*.rs") - routes(*API, *PAGES)
        self.assertLessEqual({"/", "/metrics", "/readyz", "/v1/status", "/console", "/console/login/oidc"}, others)
        for scenario in (*self.SCENARIOS, "tls", "sandbox"):
            host = next(host for host, path, _ in places(render(scenario)) if path == "/soap")
            self.assertEqual([route for route in sorted(others) if service(render(scenario), host, route)], [], scenario)

    def test_officers_reach_the_console_alone(self) -> None:
        console = routes("src/http/console/**/*.rs") - routes(*PAGES) - {"/"}
        self.assertGreater(len(console), 30)
        for scenario in self.SCENARIOS:
            reached = {r for r in routes("src/http/api/**/*.rs", "src/http/console/**/*.rs", *API, *PUSH) if service(render(scenario), OFFICERS, r)}
            self.assertEqual(reached, console, scenario)

    def test_nobody_is_served_unless_asked_for(self) -> None:
        self.assertEqual(list(places(render("minimal"))), [])
        hosts = {host for host, _, _ in places(render("tls"))}
        self.assertEqual(hosts, {PARTNERS}, "no host for the console unless it is named")

    def test_a_gateway_takes_its_rules(self) -> None:
        for name, route in of_kind(render("gateway"), "HTTPRoute").items():
            # Limits of version 1.0 of the Gateway API.
            self.assertLessEqual(len(route["spec"]["rules"]), 16, name)
            self.assertLessEqual(max(len(rule["matches"]) for rule in route["spec"]["rules"]), 8, name)
            ports = {s["metadata"]["name"]: s["spec"]["ports"][0]["port"] for s in of_kind(render("gateway"), "Service").values()}
            for rule in route["spec"]["rules"]:
                self.assertEqual(rule["backendRefs"][0]["port"], ports[rule["backendRefs"][0]["name"]], name)


class Bodies(unittest.TestCase):
    LIMITS = ("nginx.ingress.kubernetes.io/proxy-body-size", "nginx.org/client-max-body-size")

    def test_the_longest_file_of_a_partner_passes(self) -> None:
        guard = (SOURCES / "src/http/api/v1/guard.rs").read_text()
        longest = int(re.findall(r"MAX_FILE_BYTES: usize = (\d+) << 20;", guard)[0])
        for scenario in ("production", "tls", "sandbox"):
            for name in self.LIMITS:
                limit = one(render(scenario), "Ingress", "hub-civilhub")["metadata"]["annotations"][name]
                # Above it: that a file is too long is for the hub to say, with its code.
                self.assertGreater(int(limit.removesuffix("m")), longest, f"{scenario}: {name}")

    def test_an_annotation_of_the_values_goes_first(self) -> None:
        values = "ingress: {annotations: {nginx.ingress.kubernetes.io/proxy-body-size: 20m}}"
        found = one(render("tls", values=values), "Ingress", "hub-civilhub")["metadata"]["annotations"]
        self.assertEqual([found[name] for name in self.LIMITS], ["20m", "9m"])


if __name__ == "__main__":
    unittest.main()
