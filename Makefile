# make demo       the whole province in one process
# make check      format, lints, licences; works off line
# make test       the whole suite, with servers of its own
# make check test   both, and the code is compiled once
# make advisories known weaknesses of the dependencies; needs a network
# make bench      throughput, as ratios to a bare relay
# make bench-identity   linking of people beside Splink
# make bench-adapters   rows per CPU second of every format, beside the bare libraries
# make bench-peers   the hub beside Node-RED and FastStream on one RabbitMQ; CIVILHUB_RECORDS payments
# make fuzz       every fuzz target under libFuzzer; CIVILHUB_FUZZ_SECONDS each
# make upgrade    a running hub of an earlier commit, upgraded role by role while records flow
# make lake       the tests of the lake on MinIO and SeaweedFS
# make brokers    the tests of the bus and of the doctor on RabbitMQ 4
# make sources    the tests of table sources on MySQL 5.7 to 9 and PostgreSQL 9.5 to 18
# make chart      the Helm chart: lint, schema, scenarios, tests
# make image-smoke   the last layer of the image as a chroot
# make package    the Debian package in target/package, installed and upgraded on a bare Debian 12
# make schemathesis  the partner API against its own description
# make backfill   a partner that comes late gets 100,000 records, beside live ones
# make flood      disaster reports beside a load of 560,000 rows: how soon the province has them
# make verifications, make exchange-kills   the long forms of the verification tests
# make browser    the console in Debian's Chromium, with screenshots, and its first page over a million events
# make races      the suite while one write in four comes late: shows who counts on being the quicker
# make later      the tests that depend on the calendar, as they will run in CIVILHUB_DAYS days
# make crash      the hub killed a hundred times while 20,000 records flow, on both buses
# make settle     five minutes of settlements, with twenty kills
# make chance     namesakes who change, merge and split by chance, with hundreds of seeds
# make failover   nodes of the broker killed and cut off, the database failed over, ten times each
# make rolling    every role replaced ten times under load
# make soak       an hour at half of the top speed, on PostgreSQL: memory, descriptors, books
# make province   all systems of a simulated province through one hub, on PostgreSQL: rate, memory, books
# make kills      that province killed forty times, on one server: memory, time of the recovery, books
# make alerts     the alert rules and their cases, with promtool

# For tests that measure times: they take a release, or the program that CIVILHUB_BIN names.
OPTIMISED = program=$$(scripts/common/optimised.sh) && CIVILHUB_BIN=$$(realpath $$program)

.PHONY: advisories demo test check lint fmt bench bench-identity bench-adapters bench-peers fuzz crash servers-up servers-down chart image-smoke package alerts schemathesis verifications exchange-kills settle browser failover rolling soak province kills sources backfill flood lake brokers upgrade races later chance

demo:
	cargo run -- demo

test:
	scripts/test.sh

races:
	LATE_WRITES=$${LATE_WRITES:-120} scripts/test.sh

later:
	scripts/stress/later.sh $${CIVILHUB_DAYS:-7 35 100}

sources:
	scripts/interop/sources.sh

alerts:
	scripts/ci/alerts.sh

# Builds the earlier program once.
upgrade:
	scripts/stress/upgrade.sh

# Needs micromamba, which fetches the broker.
brokers:
	CIVILHUB_RABBIT_BIN=$$(. scripts/common/lib.sh && fetched rabbitmq-server=4)/bin scripts/test.sh bus:: faults_of_the_broker

# Needs micromamba, which fetches both servers.
lake:
	CIVILHUB_OBJECTS=minio-server scripts/test.sh lake::objects
	CIVILHUB_OBJECTS=seaweedfs scripts/test.sh lake::objects

browser:
	CIVILHUB_MILLION=1 scripts/interop/browser.sh --all --screenshots

# Asked for together with the tests, the lints run in their build: apart, they would read every dependency once more. That build
# is not one of many after small edits, and keeping what the next one could use makes it two fifths longer.
ifeq ($(sort $(filter check test,$(MAKECMDGOALS))),check test)
test: export RUSTC_WORKSPACE_WRAPPER := $(CURDIR)/scripts/ci/linted.sh
test: export CARGO_INCREMENTAL := 0
else
check: lint
endif

check:
	cargo fmt --check
	scripts/ci/deny.sh
	scripts/ci/features.sh

lint:
	cargo clippy -- -D warnings
	cargo clippy --workspace --all-targets --features odbc,faults -- -D warnings

# It fetches the database of RustSec.
advisories:
	scripts/ci/deny.sh advisories

fmt:
	cargo fmt

bench:
	program=$$(scripts/common/optimised.sh) && $$program bench pipeline

# Then: eval "$$(scripts/servers/servers.sh env)"
servers-up:
	scripts/servers/servers.sh up

servers-down:
	scripts/servers/servers.sh down

# The long form of the crash tests: a hundred kills while 20,000 records flow, and a broker that is frozen for a minute.
crash:
	CIVILHUB_LONG=1 CIVILHUB_KILLS=$${CIVILHUB_KILLS:-100} scripts/test.sh crash:: bus::faults::

chance:
	CIVILHUB_LONG=1 scripts/test.sh identity::years:: parting::chance:: parting::matters::every_open_matter parting::renumbered::after_all

rolling:
	CIVILHUB_ROLLS=$${CIVILHUB_ROLLS:-10} CIVILHUB_SHOW=1 scripts/test.sh crash::rolling::

failover:
	$(OPTIMISED) CIVILHUB_FAILOVERS=$${CIVILHUB_FAILOVERS:-10} CIVILHUB_SHOW=1 scripts/test.sh crash::cluster::

soak:
	scripts/stress/soak.sh

province:
	scripts/bench/province.sh

kills:
	scripts/stress/kills.sh

# Helm and the schemas of Kubernetes are fetched once into a folder of the user's cache.
chart:
	scripts/chart/chart.sh

# Settlements at 200 a second for five minutes while the desk is killed twenty times.
settle:
	$(OPTIMISED) CIVILHUB_LONG=1 scripts/test.sh a_desk_that_is_killed -- --nocapture

# Needs root, for mounts in a namespace of its own.
image-smoke:
	scripts/release/image_smoke.sh

# Needs root, for a Debian of its own. CIVILHUB_BIN: a program that is there already.
package:
	scripts/release/package.sh

# Linking of people beside Splink on the same file in the same run. Needs Python with: pip install splink pypinyin pandas
bench-identity:
	program=$$(scripts/common/optimised.sh) && people=$${CIVILHUB_PEOPLE:-/tmp/civilhub-people} && \
	$$program bench identity --records $${CIVILHUB_RECORDS:-100000} --write $$people && \
	$${PYTHON:-python3} scripts/bench/bench_identity.py $$people $$program

# Schemathesis is fetched once into a folder of the user's cache.
schemathesis:
	scripts/interop/schemathesis.sh

verifications:
	CIVILHUB_VERIFICATIONS=$${CIVILHUB_VERIFICATIONS:-10000} scripts/test.sh banks::every_household

exchange-kills:
	CIVILHUB_EXCHANGE_KILLS=$${CIVILHUB_EXCHANGE_KILLS:-100} scripts/test.sh banks::kills

# On a machine at rest: it compares times.
backfill:
	scripts/bench/backfill.sh

# On a machine at rest.
flood:
	$(OPTIMISED) CIVILHUB_LONG=1 CIVILHUB_SHOW=1 scripts/test.sh --no-fail-fast the_province_is_told_the_truth_soon the_same_in_one_process

bench-adapters:
	program=$$(scripts/common/optimised.sh) && $$program bench adapters --rows $${CIVILHUB_ROWS:-20000} --rounds $${CIVILHUB_ROUNDS:-7}

# On a machine at rest. Needs npm and Python, and a network for the packages of both.
bench-peers:
	scripts/bench/peers.sh

# The short form is part of `make test`. Needs a network the first time: nightly Rust, cargo-fuzz.
fuzz:
	scripts/stress/fuzz.sh
