-- Which packs of the ledger speak of an event. Neighbours in one pack share a row.
CREATE TABLE ledger_near (
    near TEXT NOT NULL,              -- how the ids of these neighbours begin; the whole id of an event that has none
    seq BIGINT NOT NULL, chain TEXT NOT NULL,
    tails TEXT NOT NULL,             -- how each of them ends
    PRIMARY KEY (near, seq, chain)
);

-- [postgres]
-- A pack gets no smaller, and PostgreSQL would try each time.
ALTER TABLE ledger ALTER COLUMN body SET STORAGE EXTERNAL;
