-- The tables and indexes after all migrations, as SQLite has them. PostgreSQL has the same tables and columns.
-- Its triggers and a few of its indexes differ: see the `[postgres]` parts of the migrations.
-- Edit only the comment above a `CREATE TABLE`. To generate the rest, run `UPDATE_DOCS=1 scripts/test.sh store::schema`.

-- Owner: src/services/settlement/repository/visits.rs
-- The expense lines of each settlement, one row for each uploaded part.
CREATE TABLE aid_lines (
    settle_no TEXT NOT NULL,
    first BIGINT NOT NULL,
    lines BIGINT NOT NULL,
    amount BIGINT NOT NULL,
    body TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (settle_no, first)
);

-- Owner: src/services/settlement/repository/usage.rs
-- The years whose opening balances were imported or declared zero. Year 0 stands for all years.
CREATE TABLE aid_opening (
    year BIGINT,
    PRIMARY KEY (year)
);

-- Owner: src/services/settlement/repository/clearing.rs
-- Sales that a pharmacy made offline. `loss` is aid that the till granted and the policy does not.
CREATE TABLE aid_sale (
    institution TEXT NOT NULL,
    till TEXT NOT NULL,
    seq BIGINT NOT NULL,
    request_hash TEXT NOT NULL,
    person TEXT NOT NULL,
    county TEXT NOT NULL,
    state TEXT NOT NULL,
    reason TEXT NOT NULL,
    settle_no TEXT NOT NULL,
    aid BIGINT NOT NULL,
    loss BIGINT NOT NULL,
    late BIGINT NOT NULL,
    sold_on TEXT NOT NULL,
    sold_at BIGINT NOT NULL,
    at BIGINT NOT NULL,
    clearing_no TEXT NOT NULL,
    after_gap BIGINT NOT NULL DEFAULT 1,
    PRIMARY KEY (institution, till, seq)
);
CREATE INDEX aid_sale_gap ON aid_sale (after_gap, institution, till, seq) WHERE after_gap = 1;
CREATE INDEX aid_sale_loss ON aid_sale (clearing_no, sold_on) WHERE loss > 0;
CREATE INDEX aid_sale_person ON aid_sale (person, institution, at);

-- Owner: src/services/settlement/repository/visits.rs
-- Hospitals and pharmacies that are connected for settlement, with their networks and secrets.
CREATE TABLE aid_site (
    institution TEXT,
    partner TEXT NOT NULL,
    networks TEXT NOT NULL,
    secret TEXT NOT NULL,
    old_secret TEXT NOT NULL,
    old_until BIGINT NOT NULL,
    added_at BIGINT NOT NULL,
    ended_at BIGINT NOT NULL,
    PRIMARY KEY (institution)
);

-- Owner: src/services/settlement/repository/clearing.rs
-- Monthly clearing statements for each institution and county.
CREATE TABLE aid_statement (
    clearing_no TEXT,
    month TEXT NOT NULL,
    institution TEXT NOT NULL,
    county TEXT NOT NULL,
    state TEXT NOT NULL,
    lines BIGINT NOT NULL,
    aid BIGINT NOT NULL,
    adjusted BIGINT NOT NULL,
    loss BIGINT NOT NULL,
    issued_at BIGINT NOT NULL,
    changed_at BIGINT NOT NULL,
    PRIMARY KEY (clearing_no)
);
CREATE INDEX aid_statement_institution ON aid_statement (institution, month);

-- Owner: src/services/settlement/repository/visits.rs
-- Hospital visits, with the patient's aid category on the day of admission.
CREATE TABLE aid_visit (
    institution TEXT NOT NULL,
    visit_no TEXT NOT NULL,
    person TEXT NOT NULL,
    category TEXT NOT NULL,
    service TEXT NOT NULL,
    division TEXT NOT NULL,
    admit_date TEXT NOT NULL,
    state TEXT NOT NULL,
    body TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (institution, visit_no)
);
CREATE UNIQUE INDEX aid_visit_open ON aid_visit (institution, person) WHERE state = 'REGISTERED' AND service IN ('inpatient', 'inpatient_major');

-- Owner: src/services/settlement/repository/usage.rs
-- How much of a year's cap and deductible each person has used. A settlement locks this row.
CREATE TABLE aid_year (
    person TEXT NOT NULL,
    year BIGINT NOT NULL,
    service TEXT NOT NULL,
    aid BIGINT NOT NULL,
    deductible BIGINT NOT NULL,
    opening_aid BIGINT NOT NULL DEFAULT 0,
    opening_deductible BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (person, year, service)
);

-- Owner: src/routing/versions/repository/facts.rs
-- Findings of the supervision rules and of the checks on case status.
CREATE TABLE alert (
    id TEXT,
    rule TEXT NOT NULL,
    severity TEXT NOT NULL,
    owner TEXT NOT NULL,
    state TEXT NOT NULL,
    person_key TEXT NOT NULL,
    dataset TEXT NOT NULL,
    system TEXT NOT NULL,
    subject TEXT NOT NULL,
    division TEXT NOT NULL,
    object_id TEXT NOT NULL,
    event_id TEXT NOT NULL,
    evidence TEXT NOT NULL,
    amount BIGINT NOT NULL,
    at BIGINT NOT NULL,
    changed_at BIGINT NOT NULL,
    reason TEXT NOT NULL,
    officer TEXT NOT NULL DEFAULT '',
    handed TEXT NOT NULL DEFAULT '',
    due_on TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (id)
);
CREATE INDEX alert_amount ON alert (state, amount, at, id);
CREATE INDEX alert_at ON alert (at);
CREATE INDEX alert_due ON alert (state, due_on, at, id, severity, rule, division, handed, officer);
CREATE INDEX alert_object ON alert (object_id);
CREATE INDEX alert_officer ON alert (state, officer) WHERE officer <> '';
CREATE INDEX alert_person ON alert (person_key) WHERE person_key <> '';
CREATE INDEX alert_place ON alert (state, division, due_on, at, id, rule, severity, amount);
CREATE INDEX alert_rule ON alert (state, rule, severity, amount);

-- Owner: src/routing/versions/repository/facts.rs
-- The actions that officers took on each alert, in order.
CREATE TABLE alert_act (
    alert_id TEXT NOT NULL,
    seq BIGINT NOT NULL,
    at BIGINT NOT NULL,
    officer TEXT NOT NULL,
    act TEXT NOT NULL,
    note TEXT NOT NULL,
    township TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (alert_id, seq)
);

-- Owner: src/http/api/repository.rs
-- Encrypted responses by `Idempotency-Key`.
CREATE TABLE api_answer (
    partner TEXT NOT NULL,
    idempotency_key TEXT NOT NULL,
    request TEXT NOT NULL,
    state TEXT NOT NULL,
    status BIGINT NOT NULL,
    body TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (partner, idempotency_key)
);
CREATE INDEX api_answer_at ON api_answer (at);

-- Owner: src/http/api/repository.rs
-- Nonces of signed requests, to reject replays.
CREATE TABLE api_nonce (
    partner TEXT NOT NULL,
    nonce TEXT NOT NULL,
    expires_at BIGINT NOT NULL,
    PRIMARY KEY (partner, nonce)
);
CREATE INDEX api_nonce_expires ON api_nonce (expires_at);

-- Owner: src/routing/ledger/repository/arrival.rs
-- One row for each record that the router has counted, with its outcome and its open deliveries.
CREATE TABLE arrival (
    occurrence TEXT,
    system TEXT NOT NULL,
    bookdate TEXT NOT NULL,
    state TEXT NOT NULL,
    open BIGINT NOT NULL,
    parked BIGINT NOT NULL,
    PRIMARY KEY (occurrence)
);

-- Owner: src/routing/poison/repository.rs
-- How often processing of a message has been started, to detect poison messages.
CREATE TABLE attempt (
    message_id TEXT NOT NULL,
    stage TEXT NOT NULL,
    attempts BIGINT NOT NULL,
    PRIMARY KEY (message_id, stage)
);

-- Owner: src/ingest/adapter/repository/polling.rs
-- The result of the last comparison of each source with what arrived from it.
CREATE TABLE audit (
    system TEXT NOT NULL,
    object TEXT NOT NULL,
    at BIGINT NOT NULL,
    seen BIGINT NOT NULL,
    missing BIGINT NOT NULL,
    reason TEXT NOT NULL,
    PRIMARY KEY (system, object)
);

-- Owner: src/services/verification/repository/requests.rs
-- Households' signed consent to an asset verification.
CREATE TABLE authorisation (
    no TEXT,
    division TEXT NOT NULL,
    signed_at TEXT NOT NULL,
    valid_to TEXT NOT NULL,
    scope TEXT NOT NULL,
    image_sha256 TEXT NOT NULL,
    members TEXT NOT NULL,
    revoked_at BIGINT NOT NULL,
    reason TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (no)
);

-- Owner: src/delivery/backfill/repository.rs
-- Owner: src/routing/versions/repository/objects.rs
-- Backfill jobs, which send existing records to a partner that joined later.
CREATE TABLE backfill (
    id TEXT,
    partner TEXT NOT NULL,
    agreement TEXT NOT NULL,
    since TEXT NOT NULL,
    state TEXT NOT NULL,
    last BIGINT NOT NULL,
    pack BIGINT NOT NULL,
    slot BIGINT NOT NULL,
    seen BIGINT NOT NULL,
    sent BIGINT NOT NULL,
    asked_at BIGINT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (id)
);
CREATE INDEX backfill_state ON backfill (state);

-- Owner: src/ops/runtime/repository.rs
-- The number of queued messages, once a minute for a day. Minutes without a backlog have no row.
CREATE TABLE backlog_sample (
    minute BIGINT,
    messages BIGINT NOT NULL,
    PRIMARY KEY (minute)
);

-- Owner: src/identity/repository/reviews.rs
-- Pairs of persons that a reviewer marked as different.
CREATE TABLE cannot_link (
    one_key TEXT NOT NULL,
    other_key TEXT NOT NULL,
    reason TEXT NOT NULL,
    at BIGINT NOT NULL,
    lifted_at BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (one_key, other_key)
);
CREATE INDEX cannot_link_other ON cannot_link (other_key);

-- Owner: src/http/console/repository/approvals.rs
-- Console actions that wait for a second person's approval.
CREATE TABLE console_request (
    id TEXT,
    filter TEXT NOT NULL,
    letters BIGINT NOT NULL,
    reason TEXT NOT NULL,
    asked_by TEXT NOT NULL,
    asked_at BIGINT NOT NULL,
    state TEXT NOT NULL,
    decided_by TEXT NOT NULL,
    decided_at BIGINT NOT NULL,
    kind TEXT NOT NULL DEFAULT 'replay',
    PRIMARY KEY (id)
);
CREATE INDEX console_request_state ON console_request (state, asked_at);

-- Owner: src/http/console/repository/accounts.rs
-- Console sessions. `id` is the hash of the browser's cookie.
CREATE TABLE console_session (
    id TEXT,
    name TEXT NOT NULL,
    csrf TEXT NOT NULL,
    created_at BIGINT NOT NULL,
    seen_at BIGINT NOT NULL,
    sid TEXT NOT NULL DEFAULT '',
    token TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (id)
);
CREATE INDEX console_session_name ON console_session (name, created_at);

-- Owner: src/http/console/repository/accounts.rs
-- Console accounts, with their password hash, second factor and lockout state.
CREATE TABLE console_user (
    name TEXT,
    role TEXT NOT NULL,
    division TEXT NOT NULL,
    password TEXT NOT NULL,
    totp TEXT NOT NULL,
    totp_step BIGINT NOT NULL,
    state TEXT NOT NULL,
    failures BIGINT NOT NULL,
    locked_until BIGINT NOT NULL,
    created_at BIGINT NOT NULL,
    origin TEXT NOT NULL DEFAULT '',
    display_name TEXT NOT NULL DEFAULT '',
    partner TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (name)
);
CREATE INDEX console_user_origin ON console_user (origin);

-- Owner: src/ops/control/repository.rs
-- Operators' requests to running processes: pause a system or partner, or poll now.
CREATE TABLE control (
    kind TEXT NOT NULL,
    name TEXT NOT NULL,
    paused BIGINT NOT NULL,
    who TEXT NOT NULL,
    why TEXT NOT NULL,
    at BIGINT NOT NULL,
    turn_at BIGINT NOT NULL,
    PRIMARY KEY (kind, name)
);

-- Owner: src/ops/control/repository.rs
-- The prefix of `dataschema` in each partner's events, fixed at the first delivery.
CREATE TABLE dataschema_prefix (
    partner TEXT,
    prefix TEXT NOT NULL,
    upgraded BIGINT NOT NULL,
    PRIMARY KEY (partner)
);

-- Owner: src/routing/dead_letters/repository.rs
-- Dead letters: rejected and parked messages, with encrypted bodies.
CREATE TABLE dead (
    id TEXT,
    state TEXT NOT NULL,
    stage TEXT NOT NULL,
    subscription TEXT NOT NULL,
    partition_key TEXT NOT NULL,
    event_id TEXT NOT NULL,
    occurrence TEXT NOT NULL,
    system TEXT NOT NULL,
    bookdate TEXT NOT NULL,
    dataset TEXT NOT NULL,
    code TEXT NOT NULL,
    faults TEXT NOT NULL,
    body TEXT NOT NULL,
    at BIGINT NOT NULL,
    note TEXT NOT NULL,
    place BIGINT NOT NULL,
    division TEXT NOT NULL DEFAULT '',
    settled_at BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (id)
);
CREATE INDEX dead_counts ON dead (stage, state, code, bookdate, system);
CREATE INDEX dead_event ON dead (event_id);
CREATE INDEX dead_group ON dead (state, system, stage, subscription, dataset, code, division, at);
CREATE INDEX dead_key ON dead (partition_key, stage, subscription, state, place);
CREATE INDEX dead_occurrence ON dead (occurrence);
CREATE INDEX dead_replaying ON dead (state, place, id) WHERE state = 'replaying';
CREATE INDEX dead_state ON dead (state, stage, subscription);
CREATE INDEX dead_unmapped ON dead (system, dataset, place, id) WHERE stage = 'map' AND state = 'rejected';

-- Counts of dead letters by code, stage and state. Triggers maintain it.
CREATE TABLE dead_tally (
    code TEXT NOT NULL,
    stage TEXT NOT NULL,
    state TEXT NOT NULL,
    records BIGINT NOT NULL,
    PRIMARY KEY (code, stage, state)
);

-- Owner: src/delivery/dispatcher/repository/attempts.rs
-- The number of failed attempts and the last error of a delivery that was, or still is, retried.
CREATE TABLE delivery_attempt (
    delivery_id TEXT,
    partner TEXT NOT NULL,
    attempts BIGINT NOT NULL,
    at BIGINT NOT NULL,
    code TEXT NOT NULL,
    message TEXT NOT NULL,
    PRIMARY KEY (delivery_id)
);
CREATE INDEX delivery_attempt_partner ON delivery_attempt (partner, at);

-- Owner: src/services/disaster/repository.rs
-- What offices did with each disaster report: verify, return or forward it.
CREATE TABLE disaster_act (
    report_key TEXT NOT NULL,
    revision BIGINT NOT NULL,
    act TEXT NOT NULL,
    office TEXT NOT NULL,
    reason TEXT NOT NULL,
    at BIGINT NOT NULL,
    late BIGINT NOT NULL,
    officer TEXT NOT NULL DEFAULT ''
);
CREATE INDEX disaster_act_report ON disaster_act (report_key, at);

-- Owner: src/services/disaster/repository.rs
-- Disaster figures that other agencies published.
CREATE TABLE disaster_figure (
    event_no TEXT NOT NULL,
    source TEXT NOT NULL,
    as_of BIGINT NOT NULL,
    figures TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (event_no, source, as_of)
);

-- Owner: src/services/disaster/repository.rs
-- Encrypted lists that accompany a disaster report, such as the dead and missing.
CREATE TABLE disaster_ledger (
    report_key TEXT NOT NULL,
    kind TEXT NOT NULL,
    entries BIGINT NOT NULL,
    body TEXT NOT NULL,
    PRIMARY KEY (report_key, kind)
);

-- Owner: src/services/disaster/repository.rs
-- Disaster events that were merged into another event.
CREATE TABLE disaster_merge (
    event_no TEXT,
    into_event TEXT NOT NULL,
    reason TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (event_no)
);

-- Owner: src/services/disaster/repository.rs
-- The latest revision of each disaster report of each division.
CREATE TABLE disaster_report (
    report_key TEXT,
    event_no TEXT NOT NULL,
    division TEXT NOT NULL,
    seq BIGINT NOT NULL,
    report_type TEXT NOT NULL,
    hazard TEXT NOT NULL,
    occurred_at BIGINT NOT NULL,
    as_of BIGINT NOT NULL,
    submitted_at BIGINT NOT NULL,
    revision BIGINT NOT NULL,
    status TEXT NOT NULL,
    indicators TEXT NOT NULL,
    event_id TEXT NOT NULL,
    stored_at BIGINT NOT NULL,
    county_at BIGINT NOT NULL,
    pref_at BIGINT NOT NULL,
    prov_at BIGINT NOT NULL,
    reason TEXT NOT NULL,
    explained BIGINT NOT NULL DEFAULT 0,
    again BIGINT NOT NULL DEFAULT 0,
    sent TEXT NOT NULL DEFAULT '',
    county_figures TEXT NOT NULL DEFAULT '',
    province_figures TEXT NOT NULL DEFAULT '',
    first_submitted_at BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (report_key)
);
CREATE INDEX disaster_report_event ON disaster_report (event_no, division, seq, hazard, as_of);
CREATE INDEX disaster_report_unchecked ON disaster_report (status, as_of) WHERE COALESCE(status IN ('ENTERED', 'COUNTY_CHECKED', 'PREF_CHECKED'), FALSE);

-- Owner: src/services/disputes/repository.rs
-- Disputes about the value of a field in a delivered record.
CREATE TABLE dispute (
    id TEXT,
    opened_by TEXT NOT NULL,
    system TEXT NOT NULL,
    dataset TEXT NOT NULL,
    dataschema TEXT NOT NULL,
    subject TEXT NOT NULL,
    object_id TEXT NOT NULL,
    event_id TEXT NOT NULL,
    pointer TEXT NOT NULL,
    state TEXT NOT NULL,
    outcome TEXT NOT NULL,
    said TEXT NOT NULL,
    body TEXT NOT NULL,
    reason TEXT NOT NULL,
    opened_at BIGINT NOT NULL,
    due_on TEXT NOT NULL,
    promised_at BIGINT NOT NULL,
    checked_event TEXT NOT NULL,
    checked TEXT NOT NULL,
    fix_event TEXT NOT NULL,
    fix_said TEXT NOT NULL,
    fix_sequence BIGINT NOT NULL,
    answered_at BIGINT NOT NULL,
    answered_by TEXT NOT NULL,
    closed_at BIGINT NOT NULL,
    division TEXT NOT NULL DEFAULT '?',
    officer TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (id)
);
CREATE INDEX dispute_by ON dispute (opened_by, opened_at, id);
CREATE INDEX dispute_event ON dispute (event_id);
CREATE INDEX dispute_state ON dispute (state, due_on);
CREATE INDEX dispute_unplaced ON dispute (id) WHERE division = '?';

-- Owner: src/services/disputes/repository.rs
-- The partners that hold a disputed value, and whether the correction has reached them.
CREATE TABLE dispute_receiver (
    dispute_id TEXT NOT NULL,
    subscription TEXT NOT NULL,
    agreement TEXT NOT NULL,
    purpose TEXT NOT NULL,
    wrong_event TEXT NOT NULL,
    wrong_delivery TEXT NOT NULL,
    kind TEXT NOT NULL,
    state TEXT NOT NULL,
    delivery_id TEXT NOT NULL,
    receipt TEXT NOT NULL,
    at BIGINT NOT NULL,
    reason TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (dispute_id, subscription)
);

-- Owner: src/routing/versions/repository/facts.rs
-- The current values of each object that supervision and settlement read, encrypted.
CREATE TABLE fact (
    object_id TEXT,
    dataset TEXT NOT NULL,
    system TEXT NOT NULL,
    subject TEXT NOT NULL,
    division TEXT NOT NULL,
    event_id TEXT NOT NULL,
    sequence BIGINT NOT NULL,
    body TEXT NOT NULL,
    at BIGINT NOT NULL,
    due BIGINT NOT NULL,
    deleted BIGINT NOT NULL,
    deleted_on TEXT NOT NULL DEFAULT '',
    shard_key TEXT,
    PRIMARY KEY (object_id)
);
CREATE INDEX fact_aid ON fact (substr(division, 1, 6), system) WHERE COALESCE(dataset IN ('assistance-case', 'welfare-entitlement'), FALSE) AND deleted = 0;
CREATE INDEX fact_dataset ON fact (dataset);
CREATE INDEX fact_due ON fact (COALESCE(shard_key, substr(object_id, length(object_id) - 3)), due) WHERE due > 0;
CREATE INDEX fact_institution ON fact (subject) WHERE dataset = 'institution';

-- Owner: src/routing/versions/repository/facts.rs
-- Maps the hash of an account number as written to the hash of its normalised form.
CREATE TABLE fact_account (
    written TEXT,
    bare TEXT NOT NULL,
    PRIMARY KEY (written)
);
CREATE INDEX fact_account_bare ON fact_account (bare);

-- Owner: src/routing/versions/repository/facts.rs
-- The persons, households, cases, accounts and certificates that connect facts. All but persons are keyed hashes.
CREATE TABLE fact_link (
    object_id TEXT NOT NULL,
    kind TEXT NOT NULL,
    value TEXT NOT NULL,
    gone BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (object_id, kind, value)
);
CREATE INDEX fact_link_value ON fact_link (kind, value);

-- Which ID number was stated for which person, in format 1. It may be emptied.
CREATE TABLE fact_person (
    person_key TEXT NOT NULL,
    number TEXT NOT NULL,
    PRIMARY KEY (person_key, number)
);
CREATE INDEX fact_person_number ON fact_person (number);

-- Owner: src/routing/versions/repository/objects.rs
-- The latest accepted version of each source object. The router drops older and equal versions.
CREATE TABLE fence (
    object_id TEXT,
    sequence BIGINT NOT NULL,
    said TEXT NOT NULL,
    event_id TEXT NOT NULL,
    state TEXT NOT NULL DEFAULT '',
    pack BIGINT NOT NULL DEFAULT 0,
    slot BIGINT NOT NULL DEFAULT 0,
    county BIGINT NOT NULL DEFAULT 0,
    turn BIGINT NOT NULL DEFAULT 0,
    source_time BIGINT,
    position BIGINT NOT NULL DEFAULT 0,
    file_rank BIGINT NOT NULL DEFAULT 0,
    cause BIGINT NOT NULL DEFAULT 0,
    replaces_until BIGINT,
    PRIMARY KEY (object_id)
);

-- Owner: src/ingest/sources/repository/history.rs
-- Digests of the source files that have been read.
CREATE TABLE file_seen (
    system TEXT NOT NULL,
    object TEXT NOT NULL,
    digest TEXT NOT NULL,
    file TEXT NOT NULL,
    records BIGINT NOT NULL,
    at BIGINT NOT NULL,
    repeats BIGINT NOT NULL,
    turns BIGINT NOT NULL DEFAULT 0,
    repeated TEXT NOT NULL DEFAULT '',
    position BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (system, object, digest)
);
CREATE INDEX file_seen_latest ON file_seen (system, object, at) WHERE length(file) > 0;
CREATE INDEX file_seen_name ON file_seen (file, system, object, at);

-- Owner: src/ingest/sources/repository/loads.rs
-- The state and counts of each full load.
CREATE TABLE full_load (
    system TEXT NOT NULL,
    object TEXT NOT NULL,
    id TEXT NOT NULL,
    keys TEXT NOT NULL,
    file TEXT NOT NULL,
    state TEXT NOT NULL,
    sequence BIGINT NOT NULL,
    occurred_at TEXT NOT NULL,
    unread BIGINT NOT NULL,
    max_drop BIGINT NOT NULL,
    known BIGINT NOT NULL,
    vanished BIGINT NOT NULL,
    deleted BIGINT NOT NULL,
    at BIGINT NOT NULL,
    note TEXT NOT NULL,
    day TEXT NOT NULL DEFAULT '',
    refused BIGINT NOT NULL DEFAULT 0,
    oldest BIGINT NOT NULL DEFAULT 0,
    kind TEXT NOT NULL DEFAULT 'file',
    position BIGINT NOT NULL DEFAULT 0,
    file_rank BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (system, object, id)
);
CREATE INDEX full_load_state ON full_load (state);

-- Owner: src/routing/ledger/repository/books.rs
-- How many records each source published and rejected on each day, for reconciliation.
CREATE TABLE handed_over (
    system TEXT NOT NULL,
    bookdate TEXT NOT NULL,
    records BIGINT NOT NULL,
    refused BIGINT NOT NULL,
    PRIMARY KEY (system, bookdate)
);
CREATE INDEX handed_over_day ON handed_over (bookdate);

-- Owner: src/ops/retention/repository.rs
-- The size of the database, the archive and the lake on each day, in bytes.
CREATE TABLE held (
    day TEXT NOT NULL,
    what TEXT NOT NULL,
    bytes BIGINT NOT NULL,
    PRIMARY KEY (day, what)
);

-- Owner: src/ops/runtime/repository.rs
-- Cumulative counts of records received and delivered, for each hour of the last day.
CREATE TABLE hourly (
    hour BIGINT,
    came BIGINT NOT NULL,
    went BIGINT NOT NULL,
    PRIMARY KEY (hour)
);

-- Owner: src/identity/repository/households.rs
-- Households as the sources describe them.
CREATE TABLE household (
    household_key TEXT,
    division TEXT NOT NULL,
    head_key TEXT NOT NULL,
    changed_at BIGINT NOT NULL,
    PRIMARY KEY (household_key)
);

-- Owner: src/identity/repository/households.rs
-- The members that each source record lists for its household.
CREATE TABLE household_member (
    source_id TEXT NOT NULL,
    person_key TEXT NOT NULL,
    relation TEXT NOT NULL,
    PRIMARY KEY (source_id, person_key)
);
CREATE INDEX household_member_person ON household_member (person_key);

-- Owner: src/identity/repository/households.rs
-- The source records that describe each household.
CREATE TABLE household_source (
    source_id TEXT,
    household_key TEXT NOT NULL,
    system TEXT NOT NULL,
    event_id TEXT NOT NULL,
    at BIGINT NOT NULL,
    deleted BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (source_id)
);
CREATE INDEX household_source_key ON household_source (household_key);

-- Owner: src/identity/repository/snapshots.rs
-- The encrypted changes of each batch to the in-memory person index, which other routers apply.
CREATE TABLE identity_delta (
    revision BIGINT NOT NULL,
    part BIGINT NOT NULL,
    id BIGINT NOT NULL,
    sealed TEXT NOT NULL,
    PRIMARY KEY (revision, part)
);

-- Owner: src/identity/repository/changes.rs
-- The outbox of merges and splits that holders of a person key must be notified of.
CREATE TABLE identity_event (
    id TEXT,
    kind TEXT NOT NULL,
    person_key TEXT NOT NULL,
    other_key TEXT NOT NULL,
    event_id TEXT NOT NULL,
    at BIGINT NOT NULL,
    published BIGINT NOT NULL,
    undone TEXT NOT NULL DEFAULT '',
    undoes TEXT NOT NULL DEFAULT '',
    turn BIGINT NOT NULL DEFAULT 0,
    looked BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (id)
);
CREATE INDEX identity_event_looked ON identity_event (looked) WHERE looked = 0 AND kind = 'person.split';
CREATE INDEX identity_event_open ON identity_event (published, at);
CREATE INDEX identity_event_other ON identity_event (other_key);
CREATE INDEX identity_event_person ON identity_event (person_key);
CREATE INDEX identity_event_turn ON identity_event (turn);

-- Owner: src/identity/repository/persons.rs
-- A known value under the hub's keys, to detect a wrong key file.
CREATE TABLE identity_key_check (
    name TEXT,
    sealed TEXT NOT NULL,
    PRIMARY KEY (name)
);

-- Owner: src/identity/repository/changes.rs
-- Merges and splits that overtook a record in flight, until the record has been reassigned.
CREATE TABLE identity_late (
    id TEXT,
    change TEXT NOT NULL,
    at BIGINT NOT NULL,
    person_key TEXT NOT NULL,
    led_to TEXT NOT NULL,
    step TEXT NOT NULL,
    PRIMARY KEY (id)
);

-- Owner: src/identity/repository/changes.rs
-- The records and review tasks that each merge moved, so that it can be undone.
CREATE TABLE identity_moved (
    change TEXT NOT NULL,
    kind TEXT NOT NULL,
    id TEXT NOT NULL,
    PRIMARY KEY (change, kind, id)
);

-- Owner: src/identity/repository/snapshots.rs
-- The complete snapshot of the in-memory person index, and the one that is being written.
CREATE TABLE identity_snapshot (
    slot TEXT,
    id BIGINT NOT NULL,
    fingerprint TEXT NOT NULL,
    revision BIGINT NOT NULL,
    changes BIGINT NOT NULL,
    PRIMARY KEY (slot)
);

-- Owner: src/identity/repository/snapshots.rs
-- The encrypted chunks of those snapshots.
CREATE TABLE identity_snapshot_part (
    snapshot BIGINT NOT NULL,
    part BIGINT NOT NULL,
    sealed TEXT NOT NULL,
    PRIMARY KEY (snapshot, part)
);

-- Owner: src/identity/repository/persons.rs
-- The counter of identity decisions. Its row lock serialises them.
CREATE TABLE identity_turn (
    name TEXT,
    turn BIGINT NOT NULL,
    PRIMARY KEY (name)
);

-- Owner: src/ingest/adapter/repository/polling.rs
-- The greatest ingest position that each source system has used.
CREATE TABLE ingest_position (
    system TEXT,
    position BIGINT NOT NULL,
    PRIMARY KEY (system)
);

-- Owner: src/delivery/lake/repository.rs
-- The intent log of the lake writer: pending and committed batches.
CREATE TABLE lake_batch (
    batch_id BIGINT,
    dataset TEXT NOT NULL,
    app_id TEXT NOT NULL,
    txn_version BIGINT NOT NULL,
    state TEXT NOT NULL,
    version BIGINT NOT NULL,
    records BIGINT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (batch_id)
);
CREATE UNIQUE INDEX lake_batch_open ON lake_batch (app_id) WHERE state = 'pending';
CREATE UNIQUE INDEX lake_batch_txn ON lake_batch (app_id, txn_version);

-- Owner: src/delivery/lake/repository.rs
-- Which lake batch carries each delivery, so that a retry is written only once.
CREATE TABLE lake_delivery (
    delivery_id TEXT,
    batch_id BIGINT NOT NULL,
    PRIMARY KEY (delivery_id)
);
CREATE INDEX lake_delivery_batch ON lake_delivery (batch_id);

-- Owner: src/delivery/lake/repository.rs
-- The tables that the hub has opened in the lake, to detect an unmounted share.
CREATE TABLE lake_table (
    dataset TEXT,
    PRIMARY KEY (dataset)
);

-- Owner: src/routing/versions/repository/objects.rs
-- The body of the latest version of each record, in compressed and encrypted packs. `fence` points into them.
CREATE TABLE latest (
    pack BIGINT,
    records BIGINT NOT NULL,
    body TEXT NOT NULL,
    PRIMARY KEY (pack)
);
CREATE INDEX latest_records ON latest (records);

-- Owner: src/routing/versions/repository/objects.rs
-- How many records of each pack are superseded, to choose packs for compaction.
CREATE TABLE latest_past (
    pack BIGINT NOT NULL,
    records BIGINT NOT NULL
);
CREATE INDEX latest_past_pack ON latest_past (pack);

-- Owner: src/platform/leases/repository.rs
-- The owner and epoch of each partition, source system, partner and job.
CREATE TABLE lease (
    name TEXT,
    owner TEXT NOT NULL,
    epoch BIGINT NOT NULL,
    PRIMARY KEY (name)
);

-- Owner: src/platform/leases/repository.rs
-- The running processes that share work through leases.
CREATE TABLE lease_member (
    id TEXT,
    role TEXT NOT NULL,
    host TEXT NOT NULL,
    pid BIGINT NOT NULL,
    machine TEXT NOT NULL,
    session_tag TEXT NOT NULL,
    candidacies TEXT NOT NULL,
    renewed_at BIGINT NOT NULL,
    PRIMARY KEY (id)
);

-- Owner: src/routing/ledger/repository/chains.rs
-- The audit log: one hash chain for each writer. A row holds one entry, or a pack of entries.
CREATE TABLE ledger (
    chain TEXT NOT NULL,
    seq BIGINT NOT NULL,
    at BIGINT NOT NULL,
    kind TEXT NOT NULL,
    event_id TEXT NOT NULL,
    system TEXT NOT NULL,
    bookdate TEXT NOT NULL,
    dataset TEXT NOT NULL,
    body TEXT NOT NULL,
    hash TEXT NOT NULL,
    PRIMARY KEY (chain, seq)
);
CREATE INDEX ledger_event ON ledger (event_id);

-- Owner: src/routing/ledger/repository/chains.rs
-- Earlier signed ends of the chains, which reveal a truncated chain.
CREATE TABLE ledger_checkpoint (
    chain TEXT NOT NULL,
    seq BIGINT NOT NULL,
    hash TEXT NOT NULL,
    at BIGINT NOT NULL,
    signature TEXT NOT NULL,
    PRIMARY KEY (chain, seq)
);

-- Owner: src/routing/ledger/repository/chains.rs
-- The signed end of each ledger chain, updated at every commit.
CREATE TABLE ledger_head (
    chain TEXT,
    seq BIGINT NOT NULL,
    hash TEXT NOT NULL,
    signature TEXT NOT NULL,
    PRIMARY KEY (chain)
);

-- Owner: src/routing/ledger/repository/archive.rs
-- Short hashes of the event ids in each archive file, to skip files in a search.
CREATE TABLE ledger_mark (
    chain TEXT NOT NULL,
    last BIGINT NOT NULL,
    place BIGINT NOT NULL,
    marks TEXT NOT NULL,
    PRIMARY KEY (chain, last, place)
);

-- Owner: src/routing/ledger/repository/chains.rs
-- Which ledger packs mention an event.
CREATE TABLE ledger_near (
    near TEXT NOT NULL,
    seq BIGINT NOT NULL,
    chain TEXT NOT NULL,
    tails TEXT NOT NULL,
    PRIMARY KEY (near, seq, chain)
);

-- Owner: src/routing/ledger/repository/archive.rs
-- The ranges of ledger rows that have moved to archive files.
CREATE TABLE ledger_part (
    chain TEXT NOT NULL,
    first BIGINT NOT NULL,
    last BIGINT NOT NULL,
    before TEXT NOT NULL,
    hash TEXT NOT NULL,
    since BIGINT NOT NULL,
    until BIGINT NOT NULL,
    file TEXT NOT NULL,
    bytes BIGINT NOT NULL,
    awaited BIGINT NOT NULL DEFAULT 0,
    digest TEXT NOT NULL DEFAULT '',
    mark_rows BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (chain, first)
);

-- Owner: src/routing/ledger/repository/chains.rs
-- Periodic roots of the ledger, which prove that each chain exists.
CREATE TABLE ledger_root (
    seq BIGINT,
    root TEXT NOT NULL,
    PRIMARY KEY (seq)
);

-- Owner: src/routing/ledger/repository/archive.rs
-- Which archive files mention ids with a given prefix.
CREATE TABLE ledger_shelf (
    shelf TEXT NOT NULL,
    chain TEXT NOT NULL,
    first BIGINT NOT NULL,
    PRIMARY KEY (shelf, chain, first)
);

-- Owner: src/ingest/sources/repository/loads.rs
-- The outbox of deletions from full loads, until a router has counted them.
CREATE TABLE load_gone (
    occurrence TEXT,
    system TEXT NOT NULL,
    keys TEXT NOT NULL,
    id TEXT NOT NULL,
    sequence BIGINT NOT NULL,
    sealed TEXT NOT NULL,
    PRIMARY KEY (occurrence)
);

-- Owner: src/ingest/sources/repository/loads.rs
-- The keys of each source object that has full loads, and the last load that contained each key.
CREATE TABLE load_key (
    system TEXT NOT NULL,
    keys TEXT NOT NULL,
    id TEXT NOT NULL,
    row_id TEXT NOT NULL,
    load_id TEXT NOT NULL,
    first_load TEXT NOT NULL,
    sequence BIGINT NOT NULL,
    sealed TEXT NOT NULL,
    position BIGINT NOT NULL DEFAULT 0,
    file_rank BIGINT NOT NULL DEFAULT 0,
    cause BIGINT NOT NULL DEFAULT 0,
    listed BIGINT NOT NULL DEFAULT 0,
    reverted TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (system, keys, id)
);
CREATE INDEX load_key_row ON load_key (system, keys, row_id);

-- Owner: src/ingest/sources/repository/loads.rs
-- Rows of full loads whose key may be damaged. They hold back the load's deletions.
CREATE TABLE load_unmatched (
    system TEXT NOT NULL,
    keys TEXT NOT NULL,
    row_id TEXT NOT NULL,
    load_id TEXT NOT NULL,
    found BIGINT NOT NULL,
    accepted BIGINT NOT NULL,
    PRIMARY KEY (system, keys, row_id)
);

-- Owner: src/ingest/sources/repository/history.rs
-- Logins that a source has rejected, so that a restarting hub does not lock the account.
CREATE TABLE login_refused (
    account TEXT,
    fault TEXT NOT NULL,
    earlier BIGINT NOT NULL,
    at BIGINT NOT NULL,
    wait_ms BIGINT NOT NULL,
    PRIMARY KEY (account)
);

-- Owner: src/delivery/dispatcher/repository/mailbox.rs
-- Deliveries that wait for a partner to fetch them. An acknowledged row keeps its id and loses its body.
CREATE TABLE mailbox (
    partner TEXT NOT NULL,
    cursor BIGINT NOT NULL,
    delivery_id TEXT NOT NULL,
    size BIGINT NOT NULL,
    body TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (partner, cursor),
    UNIQUE (delivery_id)
);
CREATE INDEX mailbox_acknowledged ON mailbox (at) WHERE size = 0;

-- Owner: src/delivery/dispatcher/repository/mailbox.rs
-- The last issued and the last acknowledged cursor of each mailbox. Writers lock this row.
CREATE TABLE mailbox_head (
    partner TEXT,
    cursor BIGINT NOT NULL,
    acknowledged BIGINT NOT NULL,
    skipped BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (partner)
);

-- Owner: src/identity/repository/records.rs
-- How many records bear each name, by keyed hash. Row 0 counts all records.
CREATE TABLE name_count (
    hash BIGINT,
    records BIGINT NOT NULL,
    turn BIGINT NOT NULL DEFAULT 1,
    PRIMARY KEY (hash)
);
CREATE INDEX name_count_turn ON name_count (turn);

-- Owner: src/services/disclosure/repository.rs
-- What each case says about its applicant, to suppress names that a public notice must not show.
CREATE TABLE notice_head (
    object_id TEXT,
    head TEXT NOT NULL,
    in_dibao BIGINT NOT NULL,
    left_on TEXT NOT NULL,
    child_until TEXT NOT NULL,
    PRIMARY KEY (object_id)
);
CREATE INDEX notice_head_name ON notice_head (head);

-- Owner: src/ops/notifications/repository.rs
-- How far each notification channel and the syslog forwarder have got.
CREATE TABLE notification_cursor (
    name TEXT,
    reached BIGINT NOT NULL,
    PRIMARY KEY (name)
);

-- Owner: src/identity/repository/records.rs
-- The surnames that gave an ID number which is not theirs, to detect placeholder numbers. Both are keyed hashes.
CREATE TABLE number_giver (
    number_hash TEXT NOT NULL,
    surname TEXT NOT NULL,
    PRIMARY KEY (number_hash, surname)
);

-- Owner: src/routing/versions/repository/objects.rs
-- The event ids of earlier versions of each object, to find who received them.
CREATE TABLE object_past (
    object_id TEXT NOT NULL,
    event_id TEXT NOT NULL,
    sequence BIGINT NOT NULL,
    PRIMARY KEY (object_id, event_id)
);

-- Owner: src/platform/outbox/repository.rs
-- Waiting deliveries, and the records that the hub creates. A row holds up to 128 messages of one queue.
CREATE TABLE outbox (
    id INTEGER,
    queue TEXT NOT NULL,
    shard BIGINT NOT NULL,
    messages BIGINT NOT NULL,
    bytes BIGINT NOT NULL,
    acknowledged BIGINT NOT NULL,
    done TEXT NOT NULL,
    at BIGINT NOT NULL,
    body TEXT NOT NULL,
    PRIMARY KEY (id)
);
CREATE INDEX outbox_begun ON outbox (queue) WHERE acknowledged > 0;
CREATE INDEX outbox_queue ON outbox (queue, id);
CREATE INDEX outbox_shard ON outbox (queue, shard, id);

-- Owner: src/platform/outbox/repository.rs
-- What the consumers of an outbox queue may already have attempted.
CREATE TABLE outbox_consumer (
    queue TEXT,
    unclosed BIGINT NOT NULL,
    attempted_id BIGINT NOT NULL,
    PRIMARY KEY (queue)
);

-- Owner: src/platform/outbox/repository.rs
-- Changes of the number of messages in each outbox queue. A queue's depth is their sum.
CREATE TABLE outbox_depth (
    queue TEXT NOT NULL,
    messages BIGINT NOT NULL
);

-- Owner: src/platform/outbox/repository.rs
-- The running taps, each of which gets copies of the new rows of an outbox queue.
CREATE TABLE outbox_tap (
    name TEXT,
    queue TEXT NOT NULL,
    renewed_at BIGINT NOT NULL,
    PRIMARY KEY (name)
);

-- Owner: src/http/api/repository.rs
-- Batches of records that partners submitted through the API.
CREATE TABLE partner_batch (
    id TEXT,
    partner TEXT NOT NULL,
    dataset TEXT NOT NULL,
    manifest TEXT NOT NULL,
    state TEXT NOT NULL,
    faults TEXT NOT NULL,
    body TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (id)
);
CREATE INDEX partner_batch_accepted ON partner_batch (partner, dataset, at) WHERE state = 'accepted';
CREATE INDEX partner_batch_partner ON partner_batch (partner, at);

-- Corrections that partners proposed before disputes existed. Nothing writes this table.
CREATE TABLE partner_correction (
    id TEXT,
    partner TEXT NOT NULL,
    delivery_id TEXT NOT NULL,
    pointer TEXT NOT NULL,
    state TEXT NOT NULL,
    body TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (id)
);
CREATE INDEX partner_correction_partner ON partner_correction (partner, at);

-- Owner: src/delivery/targets/repository.rs
-- Webhook URLs that partners registered through the API, with encrypted signing secrets.
CREATE TABLE partner_endpoint (
    id TEXT,
    partner TEXT NOT NULL,
    url TEXT NOT NULL,
    state TEXT NOT NULL,
    secret TEXT NOT NULL,
    next_secret TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (id)
);
CREATE INDEX partner_endpoint_partner ON partner_endpoint (partner);

-- Owner: src/delivery/targets/repository.rs
-- Files of deliveries for partners without an HTTP interface. The body is removed once acknowledged.
CREATE TABLE partner_file (
    name TEXT,
    partner TEXT NOT NULL,
    day TEXT NOT NULL,
    seq BIGINT NOT NULL,
    state TEXT NOT NULL,
    deliveries BIGINT NOT NULL,
    tries BIGINT NOT NULL,
    body TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (name)
);
CREATE INDEX partner_file_at ON partner_file (at);
CREATE INDEX partner_file_state ON partner_file (partner, state);

-- Owner: src/delivery/targets/repository.rs
-- Which file carries each delivery.
CREATE TABLE partner_file_item (
    delivery_id TEXT,
    name TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (delivery_id)
);
CREATE INDEX partner_file_item_at ON partner_file_item (at);

-- Owner: src/http/api/repository.rs
-- The public keys of partners. A `valid_to` of 0 means no expiry.
CREATE TABLE partner_key (
    partner TEXT NOT NULL,
    serial BIGINT NOT NULL,
    public_key TEXT NOT NULL,
    added_at BIGINT NOT NULL,
    valid_to BIGINT NOT NULL,
    added_by TEXT NOT NULL,
    PRIMARY KEY (partner, serial)
);

-- Owner: src/delivery/redelivery/repository.rs
-- Requests from partners to resend a delivery.
CREATE TABLE partner_resend (
    id TEXT,
    partner TEXT NOT NULL,
    delivery_id TEXT NOT NULL,
    state TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (id)
);
CREATE INDEX partner_resend_delivery ON partner_resend (delivery_id);
CREATE INDEX partner_resend_state ON partner_resend (state, partner);

-- Owner: src/delivery/dispatcher/repository/deliveries.rs
-- Encrypted copies of recent deliveries, kept so that they can be resent.
CREATE TABLE partner_sent (
    delivery_id TEXT,
    partner TEXT NOT NULL,
    dataset TEXT NOT NULL,
    at BIGINT NOT NULL,
    body TEXT NOT NULL,
    turn BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (delivery_id)
);
CREATE INDEX partner_sent_at ON partner_sent (partner, at);

-- Owner: src/delivery/connectors/repository.rs
-- The encrypted rows of the spreadsheet files that partners have received today.
CREATE TABLE partner_sheet (
    partner TEXT NOT NULL,
    dataset TEXT NOT NULL,
    day TEXT NOT NULL,
    part BIGINT NOT NULL,
    first_row BIGINT NOT NULL,
    body TEXT NOT NULL,
    PRIMARY KEY (day, partner, dataset, part, first_row)
);

-- Owner: src/identity/repository/persons.rs
-- The master person index: one row for each person, with an encrypted profile.
CREATE TABLE person (
    person_key TEXT,
    state TEXT NOT NULL,
    profile TEXT NOT NULL,
    version BIGINT NOT NULL,
    created_at BIGINT NOT NULL,
    seq BIGINT NOT NULL DEFAULT 0,
    turn BIGINT NOT NULL DEFAULT 1,
    PRIMARY KEY (person_key)
);
CREATE UNIQUE INDEX person_seq ON person (seq);
CREATE INDEX person_turn ON person (turn, person_key);

-- Owner: src/identity/repository/accounts.rs
-- The beneficiaries and payees of each bank account, by its keyed hash.
CREATE TABLE person_account (
    account TEXT NOT NULL,
    person_key TEXT NOT NULL,
    role TEXT NOT NULL,
    PRIMARY KEY (account, person_key, role)
);
CREATE INDEX person_account_person ON person_account (person_key);

-- Owner: src/routing/ledger/repository/arrival.rs
-- Which events concern each person key, to find the partners that received the key.
CREATE TABLE person_event (
    person_key TEXT NOT NULL,
    event_id TEXT NOT NULL,
    records TEXT NOT NULL DEFAULT '?',
    PRIMARY KEY (person_key, event_id)
);

-- Owner: src/identity/repository/persons.rs
-- The search index of persons, by a keyed hash of the name and the end of the ID number.
CREATE TABLE person_find (
    person_key TEXT NOT NULL,
    hash TEXT NOT NULL,
    PRIMARY KEY (person_key, hash)
);
CREATE INDEX person_find_hash ON person_find (hash);

-- Owner: src/identity/repository/persons.rs
-- How far the search index of persons has been built.
CREATE TABLE person_find_mark (
    name TEXT,
    turn BIGINT NOT NULL,
    person_key TEXT NOT NULL,
    PRIMARY KEY (name)
);

-- Owner: src/identity/repository/persons.rs
-- Keyed hashes of ID numbers, and the persons who hold them.
CREATE TABLE person_identifier (
    number_hash TEXT NOT NULL,
    person_key TEXT NOT NULL,
    number TEXT NOT NULL,
    class TEXT NOT NULL,
    active BIGINT NOT NULL,
    event_id TEXT NOT NULL,
    since BIGINT NOT NULL,
    awarded BIGINT NOT NULL DEFAULT 0
);
CREATE UNIQUE INDEX person_identifier_number ON person_identifier (number_hash) WHERE active = 1;
CREATE INDEX person_identifier_person ON person_identifier (person_key);

-- Owner: src/identity/repository/persons.rs
-- Retired person keys and the keys that replaced them.
CREATE TABLE person_redirect (
    old_key TEXT,
    new_key TEXT NOT NULL,
    reason TEXT NOT NULL,
    event_id TEXT NOT NULL,
    at BIGINT NOT NULL,
    looked BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (old_key)
);
CREATE INDEX person_redirect_looked ON person_redirect (looked) WHERE looked = 0;
CREATE INDEX person_redirect_new ON person_redirect (new_key);

-- Owner: src/identity/repository/persons.rs
-- Persons whose valid ID number ends in 000, and so may look truncated by a spreadsheet.
CREATE TABLE person_uncut (
    person_key TEXT,
    number_hash TEXT NOT NULL,
    PRIMARY KEY (person_key)
);
CREATE INDEX person_uncut_number ON person_uncut (number_hash);

-- Owner: src/ingest/adapter/repository/polling.rs
-- Where polling of each source object resumes.
CREATE TABLE position (
    system TEXT NOT NULL,
    object TEXT NOT NULL,
    position TEXT NOT NULL,
    updated_at BIGINT NOT NULL,
    PRIMARY KEY (system, object)
);

-- Owner: src/services/settlement/repository/visits.rs
-- The last pre-settlement of each visit, which its settlement must equal.
CREATE TABLE presettlement (
    institution TEXT NOT NULL,
    visit_no TEXT NOT NULL,
    request_hash TEXT NOT NULL,
    aid BIGINT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (institution, visit_no)
);

-- Owner: src/platform/db/repository/process.rs
-- The heartbeat, role and configuration digests of each process. Times are the database's.
CREATE TABLE process (
    id TEXT,
    role TEXT NOT NULL,
    host TEXT NOT NULL,
    pid BIGINT NOT NULL,
    version TEXT NOT NULL,
    expects TEXT NOT NULL,
    plans TEXT NOT NULL,
    held TEXT NOT NULL,
    room BIGINT NOT NULL,
    started_at BIGINT NOT NULL,
    seen_at BIGINT NOT NULL,
    ended BIGINT NOT NULL,
    refused_by TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (id)
);

-- Owner: src/services/disclosure/repository.rs
-- Current and past public notices, with only the fields that may be published.
CREATE TABLE public_notice (
    object_id TEXT,
    kind TEXT NOT NULL,
    division TEXT NOT NULL,
    from_date TEXT NOT NULL,
    to_date TEXT NOT NULL,
    hotline TEXT NOT NULL,
    body TEXT NOT NULL,
    sequence BIGINT NOT NULL,
    PRIMARY KEY (object_id)
);
CREATE INDEX public_notice_until ON public_notice (to_date, division, object_id, from_date);

-- Owner: src/routing/ledger/repository/arrival.rs
-- Pushed records that are already counted in `handed_over`, so that a retry is not counted twice.
CREATE TABLE push_counted (
    occurrence TEXT,
    at BIGINT NOT NULL,
    PRIMARY KEY (occurrence)
);

-- Owner: src/ingest/sources/repository/history.rs
-- Delivery ids and digests of pushed requests, to recognise retries.
CREATE TABLE push_seen (
    system TEXT NOT NULL,
    object TEXT NOT NULL,
    delivery TEXT NOT NULL,
    digest TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (system, object, delivery)
);
CREATE INDEX push_seen_at ON push_seen (at);

-- Owner: src/ops/control/repository.rs
-- Lookups by partners on each day, for their quotas.
CREATE TABLE question (
    id TEXT,
    partner TEXT NOT NULL,
    agreement TEXT NOT NULL,
    day TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (id)
);
CREATE INDEX question_day ON question (partner, agreement, day);

-- Owner: src/platform/db/repository.rs
-- The last sampled depth of each queue, so that reconciliation works while no process runs.
CREATE TABLE queue_depth (
    queue TEXT,
    messages BIGINT NOT NULL,
    at BIGINT NOT NULL,
    settled BIGINT NOT NULL DEFAULT 0,
    oldest_at BIGINT,
    PRIMARY KEY (queue)
);

-- Owner: src/routing/ledger/repository/receipts.rs
-- One row for each completed delivery. It makes a repeated delivery a no-op.
CREATE TABLE receipt (
    delivery_id TEXT,
    subscription TEXT NOT NULL,
    at BIGINT NOT NULL,
    receipt TEXT NOT NULL,
    PRIMARY KEY (delivery_id)
);
CREATE INDEX receipt_time ON receipt (subscription, at, delivery_id);

-- Owner: src/services/settlement/repository/clearing.rs
-- Differences found by the daily reconciliation with hospitals. An open one keeps its settlement out of clearing.
CREATE TABLE recon_line (
    settled_on TEXT NOT NULL,
    institution TEXT NOT NULL,
    idem_key TEXT NOT NULL,
    result TEXT NOT NULL,
    hub_aid BIGINT NOT NULL,
    site_aid BIGINT NOT NULL,
    state TEXT NOT NULL,
    at BIGINT NOT NULL,
    claim TEXT NOT NULL DEFAULT '',
    decision TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (idem_key)
);
CREATE INDEX recon_line_state ON recon_line (state, settled_on, institution);

-- Counts of source rows that were rejected and not replayed. Triggers maintain it.
CREATE TABLE refused_tally (
    bookdate TEXT NOT NULL,
    system TEXT NOT NULL,
    records BIGINT NOT NULL,
    PRIMARY KEY (bookdate, system)
);

-- Owner: src/ingest/adapter/repository/rereads.rs
-- Reread jobs, one row for each source object, with position and counts.
CREATE TABLE reread (
    id TEXT NOT NULL,
    object TEXT NOT NULL,
    system TEXT NOT NULL,
    turn BIGINT NOT NULL,
    since TEXT NOT NULL,
    file TEXT NOT NULL,
    deliver BIGINT NOT NULL,
    listing BIGINT NOT NULL,
    state TEXT NOT NULL,
    position TEXT NOT NULL,
    seen BIGINT NOT NULL,
    sent BIGINT NOT NULL,
    mended BIGINT NOT NULL,
    refused BIGINT NOT NULL,
    reason TEXT NOT NULL,
    asked_at BIGINT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (id, object)
);
CREATE INDEX reread_state ON reread (state, system);

-- Owner: src/platform/db/repository.rs
-- One row for each restore from a backup. Mailbox cursors and file numbers continue above it.
CREATE TABLE restored (
    at BIGINT NOT NULL,
    day TEXT NOT NULL,
    seq BIGINT NOT NULL
);

-- Owner: src/identity/repository/reviews.rs
-- Review tasks: doubtful matches that an officer must decide.
CREATE TABLE review_item (
    id TEXT,
    reason TEXT NOT NULL,
    state TEXT NOT NULL,
    person_key TEXT NOT NULL,
    other_key TEXT NOT NULL,
    system TEXT NOT NULL,
    event_id TEXT NOT NULL,
    evidence TEXT NOT NULL,
    decision TEXT NOT NULL,
    opened_at BIGINT NOT NULL,
    closed_at BIGINT NOT NULL,
    tenths BIGINT NOT NULL DEFAULT 0,
    fields TEXT NOT NULL DEFAULT '[]',
    model TEXT NOT NULL DEFAULT '',
    reference_id TEXT NOT NULL DEFAULT '',
    said_id TEXT NOT NULL DEFAULT '',
    postponed_at BIGINT NOT NULL DEFAULT 0,
    note TEXT NOT NULL DEFAULT '',
    division TEXT NOT NULL DEFAULT '?',
    PRIMARY KEY (id)
);
CREATE INDEX review_item_other ON review_item (other_key);
CREATE INDEX review_item_person ON review_item (person_key);
CREATE INDEX review_item_state ON review_item (state, opened_at);
CREATE INDEX review_item_unplaced ON review_item (id) WHERE division = '?';

-- Owner: src/identity/repository/records.rs
-- Which source record gave which statement, and when.
CREATE TABLE said (
    reference_id TEXT NOT NULL,
    said_id TEXT NOT NULL,
    event_id TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (reference_id, said_id, event_id)
);

-- Owner: src/services/community/repository/requests.rs
-- The cases in business systems that a service matter has led to.
CREATE TABLE service_case (
    object_id TEXT NOT NULL,
    matter TEXT NOT NULL,
    system TEXT NOT NULL,
    dataset TEXT NOT NULL,
    case_no TEXT NOT NULL,
    status TEXT NOT NULL,
    said_at BIGINT NOT NULL,
    sequence BIGINT NOT NULL,
    news BIGINT NOT NULL,
    words TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (object_id, matter)
);
CREATE INDEX service_case_matter ON service_case (matter);
CREATE INDEX service_case_news ON service_case (news);

-- Owner: src/services/community/repository/matters.rs
-- One service matter of one citizen, across all the platforms that report it.
CREATE TABLE service_matter (
    id TEXT,
    version BIGINT NOT NULL,
    item TEXT NOT NULL,
    dept TEXT NOT NULL,
    division TEXT NOT NULL,
    person TEXT NOT NULL,
    system TEXT NOT NULL,
    state TEXT NOT NULL,
    partner TEXT NOT NULL,
    claim TEXT NOT NULL,
    opened_at BIGINT NOT NULL,
    ended_at BIGINT NOT NULL,
    yellow_on TEXT NOT NULL,
    due_on TEXT NOT NULL,
    escalated_at BIGINT NOT NULL,
    score BIGINT NOT NULL,
    auto BIGINT NOT NULL,
    body TEXT NOT NULL,
    PRIMARY KEY (id)
);
CREATE UNIQUE INDEX service_matter_claim ON service_matter (claim) WHERE claim <> '';
CREATE INDEX service_matter_ended ON service_matter (dept, auto, score, division) WHERE COALESCE(ended_at > 0 AND state <> 'JOINED', FALSE);
CREATE INDEX service_matter_open ON service_matter (due_on, opened_at, id) WHERE COALESCE(ended_at = 0, FALSE);
CREATE INDEX service_matter_overdue ON service_matter (ended_at, escalated_at, due_on, id) WHERE ended_at = 0 AND escalated_at = 0 AND due_on <> '' AND state <> 'SUSPENDED';
CREATE INDEX service_matter_partner ON service_matter (partner, opened_at, id);
CREATE INDEX service_matter_person ON service_matter (person, item);
CREATE INDEX service_matter_state ON service_matter (state, ended_at);
CREATE INDEX service_matter_unreached ON service_matter (state, partner, opened_at, id) WHERE state = 'DISPATCHED' AND partner = '';

-- Owner: src/services/community/repository/requests.rs
-- The latest version of each citizen's request on a community service platform.
CREATE TABLE service_request (
    object_id TEXT,
    system TEXT NOT NULL,
    request_no TEXT NOT NULL,
    origin_no TEXT NOT NULL,
    person TEXT NOT NULL,
    item TEXT NOT NULL,
    division TEXT NOT NULL,
    status TEXT NOT NULL,
    score BIGINT NOT NULL,
    first_at BIGINT NOT NULL,
    said_at BIGINT NOT NULL,
    accepted_at BIGINT NOT NULL,
    completed_at BIGINT NOT NULL,
    sequence BIGINT NOT NULL,
    event_id TEXT NOT NULL,
    named BIGINT NOT NULL,
    record TEXT NOT NULL,
    matter TEXT NOT NULL,
    link TEXT NOT NULL,
    news BIGINT NOT NULL,
    noted_at BIGINT NOT NULL,
    words TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (object_id)
);
CREATE INDEX service_request_matter ON service_request (matter);
CREATE INDEX service_request_news ON service_request (news, noted_at);
CREATE INDEX service_request_no ON service_request (request_no);
CREATE INDEX service_request_origin ON service_request (origin_no) WHERE origin_no <> '';

-- Owner: src/services/community/repository/matters.rs
-- The outbox of notifications about service matters to departments and platforms.
CREATE TABLE service_telling (
    id TEXT,
    matter TEXT NOT NULL,
    partner TEXT NOT NULL,
    body TEXT NOT NULL,
    state TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (id)
);
CREATE INDEX service_telling_matter ON service_telling (matter);
CREATE INDEX service_telling_state ON service_telling (state, at, id);

-- Owner: src/services/settlement/repository/settlements.rs
-- Medical aid settlements and their reversals. `person` is a keyed hash, and `body` is encrypted.
CREATE TABLE settlement (
    settle_no TEXT,
    idem_key TEXT NOT NULL,
    request_hash TEXT NOT NULL,
    institution TEXT NOT NULL,
    visit_no TEXT NOT NULL,
    person TEXT NOT NULL,
    year BIGINT NOT NULL,
    category TEXT NOT NULL,
    service TEXT NOT NULL,
    division TEXT NOT NULL,
    county TEXT NOT NULL,
    total BIGINT NOT NULL,
    aid BIGINT NOT NULL,
    personal BIGINT NOT NULL,
    deductible BIGINT NOT NULL,
    status TEXT NOT NULL,
    reverses TEXT NOT NULL,
    settled_on TEXT NOT NULL,
    settled_at BIGINT NOT NULL,
    recon TEXT NOT NULL,
    clearing_no TEXT NOT NULL,
    body TEXT NOT NULL,
    adjusts BIGINT NOT NULL DEFAULT 0,
    told TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (settle_no)
);
CREATE INDEX settlement_clearing ON settlement (clearing_no) WHERE clearing_no <> '';
CREATE INDEX settlement_day ON settlement (settled_on, institution);
CREATE UNIQUE INDEX settlement_idem ON settlement (idem_key);
CREATE INDEX settlement_open ON settlement (settled_on) WHERE clearing_no = '' AND (adjusts = 1 OR (reverses = '' AND status IN ('SETTLED', 'RECONCILED')));
CREATE UNIQUE INDEX settlement_reverses ON settlement (reverses) WHERE reverses <> '';
CREATE INDEX settlement_untold ON settlement (settled_at) WHERE told <> status || '/' || clearing_no;
CREATE INDEX settlement_visit ON settlement (institution, visit_no);

-- Owner: src/ingest/sources/repository/history.rs
-- Size, time and digest of files on SFTP servers, so that unchanged files are not fetched again.
CREATE TABLE sftp_seen (
    system TEXT NOT NULL,
    file TEXT NOT NULL,
    size BIGINT NOT NULL,
    modified BIGINT NOT NULL,
    digest TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (system, file, size, modified)
);

-- Owner: src/ingest/sources/repository/history.rs
-- The columns that each source object last had, to detect schema drift.
CREATE TABLE source_columns (
    system TEXT NOT NULL,
    object TEXT NOT NULL,
    columns TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (system, object)
);

-- Owner: src/identity/repository/records.rs
-- Which person each record of a source system belongs to, and on what evidence.
CREATE TABLE source_record (
    reference_id TEXT,
    system TEXT NOT NULL,
    reference TEXT NOT NULL,
    person_key TEXT NOT NULL,
    evidence TEXT NOT NULL,
    event_id TEXT NOT NULL,
    linked_at BIGINT NOT NULL,
    said_id TEXT NOT NULL DEFAULT '',
    said_at BIGINT NOT NULL DEFAULT 0,
    remarks TEXT NOT NULL DEFAULT '',
    first_key TEXT NOT NULL DEFAULT '',
    pinned BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (reference_id)
);
CREATE INDEX source_record_person ON source_record (person_key);

-- Owner: src/ingest/adapter/repository/polling.rs
-- The result of the last poll of each source.
CREATE TABLE source_turn (
    system TEXT,
    at BIGINT NOT NULL,
    since BIGINT NOT NULL,
    reason TEXT NOT NULL,
    PRIMARY KEY (system)
);

-- Owner: src/identity/repository/records.rs
-- Each distinct set of person attributes that a source has stated, encrypted.
CREATE TABLE statement (
    said_id TEXT,
    sealed TEXT NOT NULL,
    PRIMARY KEY (said_id)
);

-- Owner: src/identity/repository/records.rs
-- Statements that moved to another person, so that every router keeps the same blocking keys.
CREATE TABLE statement_moved (
    said_id TEXT NOT NULL,
    person_key TEXT NOT NULL,
    turn BIGINT NOT NULL,
    PRIMARY KEY (said_id, person_key)
);
CREATE INDEX statement_moved_turn ON statement_moved (turn);

-- Where in each ledger chain the delivered event ids of format 2 end.
CREATE TABLE stored_ids_until (
    chain TEXT,
    seq BIGINT NOT NULL,
    PRIMARY KEY (chain)
);

-- Owner: src/routing/versions/repository/partners.rs
-- Whether each partner receives source keys or pseudonyms for a dataset.
CREATE TABLE subject_scheme (
    partner TEXT NOT NULL,
    dataset TEXT NOT NULL,
    scheme TEXT NOT NULL,
    backfill TEXT NOT NULL,
    PRIMARY KEY (partner, dataset)
);

-- Owner: src/services/supervision/repository.rs
-- The records that each recent supervision result evaluated and wrote. Concurrent engines detect conflicts with it.
CREATE TABLE supervision_result (
    revision BIGINT,
    at BIGINT NOT NULL,
    evaluated TEXT NOT NULL,
    written TEXT NOT NULL,
    PRIMARY KEY (revision)
);
CREATE INDEX supervision_result_at ON supervision_result (at);

-- Counts of records by day, system and state. Triggers maintain it.
CREATE TABLE tally (
    bookdate TEXT NOT NULL,
    system TEXT NOT NULL,
    what TEXT NOT NULL,
    records BIGINT NOT NULL,
    PRIMARY KEY (bookdate, system, what)
);
CREATE INDEX tally_system ON tally (system);

-- Owner: src/routing/ledger/repository/books.rs
-- Counts of records whose `arrival` and `receipt` rows have expired, so that reconciliation still includes them.
CREATE TABLE tally_past (
    bookdate TEXT NOT NULL,
    system TEXT NOT NULL,
    what TEXT NOT NULL,
    records BIGINT NOT NULL,
    PRIMARY KEY (bookdate, system, what)
);
CREATE INDEX tally_past_system ON tally_past (system);

-- Owner: src/services/disaster/repository.rs
-- The population of villages and communities, to check disaster figures.
CREATE TABLE unit_population (
    unit TEXT,
    township TEXT NOT NULL,
    population BIGINT NOT NULL,
    PRIMARY KEY (unit)
);
CREATE INDEX unit_population_township ON unit_population (township);

-- Owner: src/ops/runtime/repository.rs
-- The records that version 0.2 kept until a router had counted them. The first start moves them to the outbox.
CREATE TABLE unrouted (
    occurrence TEXT,
    place BIGINT NOT NULL,
    at BIGINT NOT NULL,
    sealed TEXT NOT NULL,
    PRIMARY KEY (occurrence)
);

-- Owner: src/platform/db/repository.rs
-- The one-time data upgrades that have completed.
CREATE TABLE upgrade_step (
    name TEXT,
    owner TEXT NOT NULL,
    leased_until BIGINT NOT NULL,
    done_at BIGINT,
    PRIMARY KEY (name)
);

-- Owner: src/services/verification/repository/requests.rs
-- Asset verification requests.
CREATE TABLE verification (
    request_no TEXT,
    authorisation TEXT NOT NULL,
    purpose TEXT NOT NULL,
    division TEXT NOT NULL,
    operator TEXT NOT NULL,
    asked_by TEXT NOT NULL,
    as_of TEXT NOT NULL,
    kinds TEXT NOT NULL,
    members TEXT NOT NULL,
    declared TEXT NOT NULL,
    state TEXT NOT NULL,
    version BIGINT NOT NULL,
    at BIGINT NOT NULL,
    appealed BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (request_no)
);
CREATE INDEX verification_asker ON verification (asked_by, at);
CREATE INDEX verification_county ON verification (substr(division, 1, 6), (state <> 'OPEN'), (CASE WHEN state = 'OPEN' THEN at ELSE -at END), request_no, division);
CREATE INDEX verification_list ON verification ((state <> 'OPEN'), (CASE WHEN state = 'OPEN' THEN at ELSE -at END), request_no);
CREATE INDEX verification_reported ON verification (state, at) WHERE state = 'REPORTED';
CREATE INDEX verification_state ON verification (state);

-- Owner: src/services/verification/repository/answers.rs
-- Households' appeals against a bank's answer.
CREATE TABLE verification_appeal (
    id TEXT,
    request_no TEXT NOT NULL,
    provider TEXT NOT NULL,
    state TEXT NOT NULL,
    reason TEXT NOT NULL,
    asked_by TEXT NOT NULL,
    decided_by TEXT NOT NULL,
    at BIGINT NOT NULL,
    decided_at BIGINT NOT NULL,
    PRIMARY KEY (id)
);
CREATE INDEX verification_appeal_request ON verification_appeal (request_no);

-- Owner: src/services/verification/repository/answers.rs
-- Answers that a provider has since corrected, encrypted.
CREATE TABLE verification_earlier (
    query_no TEXT NOT NULL,
    outcome TEXT NOT NULL,
    answer TEXT NOT NULL,
    answered_at BIGINT NOT NULL,
    replaced_at BIGINT NOT NULL,
    PRIMARY KEY (query_no, replaced_at)
);

-- Owner: src/services/verification/repository/files.rs
-- Query files sent to banks that exchange files.
CREATE TABLE verification_file (
    name TEXT,
    provider TEXT NOT NULL,
    day TEXT NOT NULL,
    seq BIGINT NOT NULL,
    state TEXT NOT NULL,
    queries BIGINT NOT NULL,
    tries BIGINT NOT NULL,
    next_at BIGINT NOT NULL,
    remind_at BIGINT NOT NULL,
    at BIGINT NOT NULL,
    refusals BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (name)
);
CREATE INDEX verification_file_day ON verification_file (day, provider, seq);
CREATE INDEX verification_file_remind ON verification_file (provider, state, remind_at) WHERE remind_at > 0;
CREATE INDEX verification_file_state ON verification_file (provider, state, next_at);

-- Owner: src/services/verification/repository/files.rs
-- Answer files that have been read, with the error of a rejected one.
CREATE TABLE verification_file_seen (
    provider TEXT NOT NULL,
    name TEXT NOT NULL,
    digest TEXT NOT NULL,
    fault TEXT NOT NULL,
    at BIGINT NOT NULL,
    waiting TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (provider, name, digest)
);

-- Owner: src/services/verification/repository/queries.rs
-- One query to one bank or other provider about one household member, with its answer.
CREATE TABLE verification_query (
    query_no TEXT,
    request_no TEXT NOT NULL,
    member BIGINT NOT NULL,
    provider TEXT NOT NULL,
    state TEXT NOT NULL,
    outcome TEXT NOT NULL,
    answer TEXT NOT NULL,
    fault TEXT NOT NULL,
    due_at BIGINT NOT NULL,
    next_at BIGINT NOT NULL,
    attempts BIGINT NOT NULL,
    sent_at BIGINT NOT NULL,
    answered_at BIGINT NOT NULL,
    file TEXT NOT NULL DEFAULT '',
    turn BIGINT NOT NULL DEFAULT 0,
    as_of TEXT NOT NULL DEFAULT '',
    delivery_id TEXT NOT NULL DEFAULT '',
    acked BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (query_no)
);
CREATE INDEX verification_query_due ON verification_query (state, provider, next_at);
CREATE INDEX verification_query_file ON verification_query (file);
CREATE INDEX verification_query_request ON verification_query (request_no);
CREATE INDEX verification_query_sent ON verification_query (sent_at);

-- Owner: src/services/verification/repository/answers.rs
-- Rejected answers, and whether their provider has been notified.
CREATE TABLE verification_refusal (
    query_no TEXT NOT NULL,
    digest TEXT NOT NULL,
    provider TEXT NOT NULL,
    code TEXT NOT NULL,
    pointer TEXT NOT NULL,
    expected TEXT NOT NULL,
    at BIGINT NOT NULL,
    told_at BIGINT NOT NULL,
    tries BIGINT NOT NULL,
    next_at BIGINT NOT NULL,
    PRIMARY KEY (query_no, digest)
);
CREATE INDEX verification_refusal_told ON verification_refusal (provider, told_at, next_at);

-- Owner: src/services/verification/repository/requests.rs
-- Every version of each verification report. The highest version is in force.
CREATE TABLE verification_report (
    request_no TEXT NOT NULL,
    version BIGINT NOT NULL,
    report_no TEXT NOT NULL,
    result TEXT NOT NULL,
    answered BIGINT NOT NULL,
    body TEXT NOT NULL,
    at BIGINT NOT NULL,
    PRIMARY KEY (request_no, version)
);
CREATE INDEX verification_report_at ON verification_report (at);

-- Owner: src/delivery/dispatcher/repository/deliveries.rs
-- The members of each unsettled webhook batch, so that a retry has the same members and id.
CREATE TABLE webhook_batch (
    lane TEXT NOT NULL,
    delivery_id TEXT NOT NULL,
    batch_id TEXT NOT NULL,
    ordinal BIGINT NOT NULL,
    members BIGINT NOT NULL,
    PRIMARY KEY (lane, delivery_id)
);

-- Owner: src/routing/ledger/repository/books.rs
-- Records that never reached a router and that an operator has written off.
CREATE TABLE written_off (
    system TEXT NOT NULL,
    bookdate TEXT NOT NULL,
    records BIGINT NOT NULL,
    PRIMARY KEY (system, bookdate)
);
