-- Supervision is sharded by person. `shard_key` is the start of the key of the fact's first person. It is NULL for a fact without a
-- person and for every existing fact, and the index then uses the end of the record ID. So no row is rewritten.
ALTER TABLE fact ADD COLUMN shard_key TEXT;
DROP INDEX fact_due;
CREATE INDEX fact_due ON fact (COALESCE(shard_key, substr(object_id, length(object_id) - 3)), due) WHERE due > 0;

-- The records that each recently saved supervision result concerns. Concurrent rule engines detect conflicts with it.
CREATE TABLE supervision_result (
    revision BIGINT PRIMARY KEY,     -- the value of the counter `rules` in `identity_turn`
    at BIGINT NOT NULL,
    evaluated TEXT NOT NULL,         -- hashes of record IDs, separated by spaces
    written TEXT NOT NULL            -- the same for the records whose alerts were written
);
CREATE INDEX supervision_result_at ON supervision_result (at);
