-- The roots that the hub takes by itself, as `civilhub ledger root` prints them: they say that a chain must be there.
CREATE TABLE ledger_root (seq BIGINT PRIMARY KEY, root TEXT NOT NULL);
