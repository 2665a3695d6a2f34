-- Deletions that a full load has put on the bus, until a router has counted them: no source could say them again.
CREATE TABLE load_gone (
    occurrence TEXT PRIMARY KEY,
    system TEXT NOT NULL, keys TEXT NOT NULL, id TEXT NOT NULL,   -- the key, as it stood in load_key
    sequence BIGINT NOT NULL,
    sealed TEXT NOT NULL             -- the event
);
