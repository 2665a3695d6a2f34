-- Each stored version keeps what orders it against others, separately from the `sequence` that partners receive.
ALTER TABLE fence ADD COLUMN source_time BIGINT;                    -- NULL if it equals `sequence`
ALTER TABLE fence ADD COLUMN position BIGINT NOT NULL DEFAULT 0;    -- 0 if unknown
ALTER TABLE fence ADD COLUMN file_rank BIGINT NOT NULL DEFAULT 0;
ALTER TABLE fence ADD COLUMN cause BIGINT NOT NULL DEFAULT 0;
ALTER TABLE fence ADD COLUMN replaces_until BIGINT;
UPDATE fence SET said = replace(said, ' once more', '') WHERE said LIKE '% once more';

-- The greatest ingest position that a source system has used.
CREATE TABLE ingest_position (system TEXT PRIMARY KEY, position BIGINT NOT NULL);

-- Files that were read in one batch share a time, and were read in the order of their names.
ALTER TABLE file_seen ADD COLUMN position BIGINT NOT NULL DEFAULT 0;
UPDATE file_seen SET position = file_seen.at * 1000000 + numbered.number * 10000
FROM (SELECT system, object, digest, row_number() OVER (PARTITION BY system, at ORDER BY file) AS number FROM file_seen) AS numbered
WHERE numbered.system = file_seen.system AND numbered.object = file_seen.object AND numbered.digest = file_seen.digest;

-- A reread keeps no versions of its own any more. An open one starts again, so that it publishes those that it had deferred.
UPDATE reread SET position = 'null' WHERE state = 'open' AND listing = 0 AND id IN (SELECT id FROM reread_word WHERE doubt <> '');
DROP TABLE reread_word;

ALTER TABLE load_key ADD COLUMN position BIGINT NOT NULL DEFAULT 0;
ALTER TABLE load_key ADD COLUMN file_rank BIGINT NOT NULL DEFAULT 0;
ALTER TABLE load_key ADD COLUMN cause BIGINT NOT NULL DEFAULT 0;
ALTER TABLE load_key ADD COLUMN listed BIGINT NOT NULL DEFAULT 0;   -- the highest sequence within the load `load_id`
ALTER TABLE load_key ADD COLUMN reverted TEXT NOT NULL DEFAULT '';  -- that version, encrypted, if it is below `sequence`

ALTER TABLE full_load ADD COLUMN kind TEXT NOT NULL DEFAULT 'file'; -- file, scan or late
ALTER TABLE full_load ADD COLUMN position BIGINT NOT NULL DEFAULT 0;
ALTER TABLE full_load ADD COLUMN file_rank BIGINT NOT NULL DEFAULT 0;
UPDATE full_load SET kind = 'scan', sequence = at WHERE sequence = 9223372036854775807;
UPDATE full_load SET kind = 'late', sequence = behind WHERE behind <> 0;
UPDATE full_load SET state = 'superseded' WHERE kind = 'late' AND sequence < -9223372036854775806 AND state IN ('reading', 'ended');
UPDATE full_load SET sequence = 0, occurred_at = '' WHERE sequence < -9223372036854775806;
UPDATE full_load SET position = at * 1000000;
ALTER TABLE full_load DROP COLUMN behind;
