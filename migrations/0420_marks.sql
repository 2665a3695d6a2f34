-- SHA-256 of the file of a part, and how many rows of marks it has; empty and 0 where that was not noted.
ALTER TABLE ledger_part ADD COLUMN digest TEXT NOT NULL DEFAULT '';
ALTER TABLE ledger_part ADD COLUMN mark_rows BIGINT NOT NULL DEFAULT 0;

-- Of which events the part that ends with the row `last` speaks: a few digits of the hash of each, in the row that further digits name.
CREATE TABLE ledger_mark (chain TEXT NOT NULL, last BIGINT NOT NULL, place BIGINT NOT NULL, marks TEXT NOT NULL, PRIMARY KEY (chain, last, place));

-- Why a receiver of a dispute was given up, sealed.
ALTER TABLE dispute_receiver ADD COLUMN reason TEXT NOT NULL DEFAULT '';
