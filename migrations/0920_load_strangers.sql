-- Refused rows of the last full load whose keys are not known: each may be a known row with a damaged key.
CREATE TABLE load_stranger (
    system TEXT NOT NULL, keys TEXT NOT NULL, id TEXT NOT NULL,   -- hash of the whole row
    load_id TEXT NOT NULL,           -- the last full load that had it
    cleared BIGINT NOT NULL,         -- 1: it came in a load that lacked no key, or that somebody released
    PRIMARY KEY (system, keys, id)
);
