-- The failed attempts of a delivery that was, or still is, retried.
CREATE TABLE delivery_attempt (
    delivery_id TEXT PRIMARY KEY,
    partner TEXT NOT NULL,
    attempts BIGINT NOT NULL,
    at BIGINT NOT NULL,         -- the last failed attempt
    code TEXT NOT NULL,
    message TEXT NOT NULL
);
CREATE INDEX delivery_attempt_partner ON delivery_attempt (partner, at);

-- The number of queued messages, once a minute for a day. Minutes without a backlog have no row.
CREATE TABLE backlog_sample (
    minute BIGINT PRIMARY KEY,
    messages BIGINT NOT NULL
);

ALTER TABLE console_user ADD COLUMN display_name TEXT NOT NULL DEFAULT '';
-- The partner whose portal the account opens. It is empty for officers.
ALTER TABLE console_user ADD COLUMN partner TEXT NOT NULL DEFAULT '';

-- The console account or CLI user who opened the dispute. It is empty if a partner did.
ALTER TABLE dispute ADD COLUMN officer TEXT NOT NULL DEFAULT '';

-- The township to which an action delegated the alert.
ALTER TABLE alert_act ADD COLUMN township TEXT NOT NULL DEFAULT '';
CREATE INDEX alert_person ON alert (person_key) WHERE person_key <> '';

-- What remains of a report after it is entered again: the figures that were verified, and the time of its first submission.
ALTER TABLE disaster_report ADD COLUMN county_figures TEXT NOT NULL DEFAULT '';
ALTER TABLE disaster_report ADD COLUMN province_figures TEXT NOT NULL DEFAULT '';
ALTER TABLE disaster_report ADD COLUMN first_submitted_at BIGINT NOT NULL DEFAULT 0;
UPDATE disaster_report SET county_figures = sent, province_figures = sent WHERE sent <> '';
