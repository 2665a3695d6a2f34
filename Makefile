# `make help` prints the `##` comments of this file. The rule `group/name` runs as `make group NAME=name`.

.DEFAULT_GOAL := help
.PHONY: $(shell awk -F : '/^[a-z\/-]+:/ { print $$1 }' Makefile)

# NAME counts only on the command line, because some systems export it. Dependencies that build with make must not inherit it.
variant = $(or $(if $(filter command line,$(origin NAME)),$(NAME)),$(1),none)
MAKEOVERRIDES :=
unexport NAME

# Tests that measure time use a release build, or the binary that CIVILHUB_BIN names.
OPTIMISED = program=$$(scripts/common/optimised.sh) && CIVILHUB_BIN=$$(realpath $$program)

# Prints the targets whose names match the regular expression $(1).
describe = awk -F ':.*\#\# ' '/^[a-z\/-]+:.*\#\# / && $$1 ~ "$(1)" { sub(/.*\//, "  NAME=", $$1); printf "%-23s %s\n", $$1, $$2 }' Makefile

help: ## List the targets
	@$(call describe,.)

demo: ## Run the whole province in one process
	CIVILHUB__PATHS__MANUAL=target/manual cargo run -- demo

local-hub: ## Run each role as a local process, with RabbitMQ and PostgreSQL
	scripts/servers/local_hub.sh

test: ## Run the whole suite against private servers
	scripts/test.sh

# In `make check test`, clippy runs inside the test build, so the dependencies are compiled once. Incremental compilation would
# make that build 40% slower.
ifeq ($(sort $(filter check test,$(MAKECMDGOALS))),check test)
test: export RUSTC_WORKSPACE_WRAPPER := $(CURDIR)/scripts/ci/linted.sh
test: export CARGO_INCREMENTAL := 0
else
check: lint/clippy
endif

check: lint/scripts manual ## Check formatting, lints, licences and the manual. `make check test` compiles only once
	cargo fmt --check
	scripts/ci/deny.sh
	scripts/ci/features.sh

fmt: ## Format the Rust code
	cargo fmt

chart: ## Lint and test the Helm chart
	scripts/chart/chart.sh

manual: ## Build the manual as a static site in target/manual
	scripts/docs/manual.sh target/manual

package: ## Build the Debian and RPM packages, and test their installation (needs root and micromamba)
	scripts/release/package.sh

bundle: ## Pack the packages, chart, manual, SBOM and checksums for an offline site
	scripts/release/bundle.sh

image-smoke: ## Run the files of the container image in a chroot (needs root)
	scripts/release/image_smoke.sh

lint: lint/$(call variant,clippy) ## Run one static check

lint/clippy: ## Clippy, with and without the optional features (default)
	cargo clippy -- -D warnings
	cargo clippy --workspace --all-targets --features kafka,faults -- -D warnings

lint/scripts: ## ruff, mypy, shellcheck and tsc on scripts that are not exempt
	scripts/ci/lint_scripts.sh

lint/alerts: ## The alert rules and their test cases, with promtool
	scripts/ci/alerts.sh

lint/advisories: ## Known vulnerabilities in dependencies (needs a network)
	scripts/ci/deny.sh advisories

servers: servers/$(call variant) ## Manage the private RabbitMQ, PostgreSQL and MariaDB

servers/up: ## Start them. Then run: eval "$(scripts/servers/servers.sh env)"
	scripts/servers/servers.sh up

servers/down: ## Stop them and delete their data
	scripts/servers/servers.sh down

bench: bench/$(call variant,pipeline) ## Measure a release build. Use an idle machine

bench/pipeline: ## Throughput, compared with a bare relay (default)
	program=$$(scripts/common/optimised.sh) && $$program bench pipeline

bench/adapters: ## Rows per CPU second for each file format (CIVILHUB_ROWS, CIVILHUB_ROUNDS)
	program=$$(scripts/common/optimised.sh) && $$program bench adapters --rows $${CIVILHUB_ROWS:-20000} --rounds $${CIVILHUB_ROUNDS:-7}

bench/connectors: ## Tables, queues and spreadsheets, compared with their bare client libraries
	scripts/bench/connectors.sh

bench/identity: ## Person matching, compared with Splink (needs: pip install splink pypinyin pandas)
	program=$$(scripts/common/optimised.sh) && people=$${CIVILHUB_PEOPLE:-/tmp/civilhub-people} && \
	$$program bench identity --records $${CIVILHUB_RECORDS:-100000} --write $$people && \
	$${PYTHON:-python3} scripts/bench/bench_identity.py $$people $$program

bench/peers: ## Throughput, compared with Node-RED and FastStream (CIVILHUB_RECORDS; needs a network)
	scripts/bench/peers.sh

bench/mix: ## CPU and bytes for all 28 systems on RabbitMQ and PostgreSQL (CIVILHUB_PERSONS; CIVILHUB_OLD compares)
	scripts/bench/cluster.sh mix

bench/province: ## The mix with 800,000 persons (CIVILHUB_PERSONS)
	CIVILHUB_PERSONS=$${CIVILHUB_PERSONS:-800000} scripts/bench/cluster.sh mix

bench/scale: ## Rate and CPU of four router processes, compared with one (CIVILHUB_RECORDS)
	scripts/bench/cluster.sh scale

bench/backfill: ## Latency of live records while a new partner receives 100,000 old ones
	scripts/bench/backfill.sh

bench/flood: ## Latency of disaster reports during a load of 560,000 rows
	$(OPTIMISED) CIVILHUB_LONG=1 CIVILHUB_SHOW=1 scripts/test.sh --no-fail-fast flood_totals_are_correct_and_timely_on_servers flood_totals_are_correct_and_timely_on_the_embedded_bus

stress: stress/$(call variant) ## Run a long or fault-injecting test

stress/crash: ## Kill the hub 100 times while 20,000 records flow, and freeze the broker (CIVILHUB_KILLS)
	CIVILHUB_LONG=1 CIVILHUB_KILLS=$${CIVILHUB_KILLS:-100} scripts/test.sh crash:: bus::faults::

stress/kills: ## Kill a simulated province 40 times, and measure memory and recovery time
	scripts/stress/kills.sh

stress/failover: ## Kill and partition broker nodes and fail over the database, 10 times each (CIVILHUB_FAILOVERS)
	$(OPTIMISED) CIVILHUB_FAILOVERS=$${CIVILHUB_FAILOVERS:-10} CIVILHUB_SHOW=1 scripts/test.sh crash::cluster::

stress/failover-latest: ## Kill and partition broker nodes on RabbitMQ 4.2, where a cut-off node keeps running (needs micromamba)
	$(OPTIMISED) CIVILHUB_RABBIT_BIN=$$(. scripts/common/lib.sh && fetched rabbitmq-server=4.2)/bin CIVILHUB_SHOW=1 scripts/test.sh crash::cluster::hub_survives_broker

stress/rolling: ## Replace every role 10 times under load (CIVILHUB_ROLLS)
	CIVILHUB_ROLLS=$${CIVILHUB_ROLLS:-10} CIVILHUB_SHOW=1 scripts/test.sh crash::rolling::

stress/upgrade: ## Build an earlier commit, stop it with records in flight, and upgrade
	scripts/stress/upgrade.sh

stress/soak: ## Run for an hour at half speed and watch for leaks (CIVILHUB_SOAK_MINUTES)
	scripts/stress/soak.sh

stress/settle: ## Settle 200 bills a second for five minutes, with 20 kills
	$(OPTIMISED) CIVILHUB_LONG=1 scripts/test.sh kills_keep_settlements_exactly_once -- --nocapture

stress/verifications: ## Verify 10,000 households with simulated banks (CIVILHUB_VERIFICATIONS)
	CIVILHUB_VERIFICATIONS=$${CIVILHUB_VERIFICATIONS:-10000} scripts/test.sh banks::every_household

stress/exchange-kills: ## Kill the hub 100 times during verifications (CIVILHUB_EXCHANGE_KILLS)
	CIVILHUB_EXCHANGE_KILLS=$${CIVILHUB_EXCHANGE_KILLS:-100} scripts/test.sh banks::kills

stress/chance: ## Randomly change, merge and split persons of the same name, with hundreds of seeds
	CIVILHUB_LONG=1 scripts/test.sh identity::random_updates:: merge_split::randomized:: merge_split::matters::open_matters_match_their_requests_after_random_changes merge_split::renumbered::each_number_has_one_person

stress/races: ## Run the suite with one write in four delayed (LATE_WRITES, in ms). Speed tests may fail
	LATE_WRITES=$${LATE_WRITES:-120} scripts/test.sh

stress/later: ## Run the date-dependent tests 7, 35 and 100 days in the future (CIVILHUB_DAYS)
	scripts/stress/later.sh $${CIVILHUB_DAYS:-7 35 100}

stress/fuzz: ## Run every fuzz target under libFuzzer (CIVILHUB_FUZZ_SECONDS; installs nightly Rust)
	scripts/stress/fuzz.sh

interop: interop/$(call variant) ## Test against third-party software, which is downloaded on first use

interop/sources: ## Table sources on MySQL 5.7 to 9 and PostgreSQL 9.5 to 18 (needs micromamba)
	scripts/interop/sources.sh

interop/brokers: ## The bus and `doctor` on RabbitMQ 4 (needs micromamba)
	CIVILHUB_RABBIT_BIN=$$(. scripts/common/lib.sh && fetched rabbitmq-server=4)/bin scripts/test.sh bus:: faults_of_the_broker

interop/lake: ## The lake on MinIO and SeaweedFS (needs micromamba)
	CIVILHUB_OBJECTS=minio-server scripts/test.sh lake::objects
	CIVILHUB_OBJECTS=seaweedfs scripts/test.sh lake::objects

interop/schemathesis: ## The partner API against its OpenAPI description
	scripts/interop/schemathesis.sh

interop/browser: ## The console in Chromium: screenshots, accessibility, exports, page times over a million events
	CIVILHUB_MILLION=1 scripts/interop/browser.sh --all --screenshots

# A missing or unknown NAME ends up here.
unknown = @{ echo 'make $(1): NAME must be one of these'; $(call describe,^$(1)/); } >&2; exit 2
$(foreach group,lint servers bench stress interop,$(eval $(group)/%: ; $$(call unknown,$(group))))
