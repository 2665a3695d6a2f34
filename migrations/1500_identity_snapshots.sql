-- What each batch of identity decisions changed in the in-memory person index. Other routers apply these deltas to theirs.
CREATE TABLE identity_delta (
    revision BIGINT NOT NULL,        -- the value of identity_turn after the batch
    part BIGINT NOT NULL,
    id BIGINT NOT NULL,              -- random, so that a router notices when a restored database uses the revision again
    sealed TEXT NOT NULL,
    PRIMARY KEY (revision, part)
);

-- The snapshot of the in-memory person index from which routers start, and the one that is being written.
CREATE TABLE identity_snapshot (
    slot TEXT PRIMARY KEY,           -- 'complete' or 'writing'
    id BIGINT NOT NULL,              -- when the writing began, in Unix milliseconds
    fingerprint TEXT NOT NULL,       -- of the build, the linkage model and the hashing key
    revision BIGINT NOT NULL,
    changes BIGINT NOT NULL          -- how many record versions and decisions it includes
);

CREATE TABLE identity_snapshot_part (
    snapshot BIGINT NOT NULL,
    part BIGINT NOT NULL,
    sealed TEXT NOT NULL,
    PRIMARY KEY (snapshot, part)
);

-- [postgres]
-- Encrypted text gets no smaller, and PostgreSQL would try each time.
ALTER TABLE identity_delta ALTER COLUMN sealed SET STORAGE EXTERNAL;
ALTER TABLE identity_snapshot_part ALTER COLUMN sealed SET STORAGE EXTERNAL;
