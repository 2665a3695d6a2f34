-- Accounts that a record wrote with hyphens, and the same without, both as keyed hashes. Links keep the hash of what was
-- written: those from before this step could not be worked out anew, and would be parted from later ones.
CREATE TABLE fact_account (written TEXT PRIMARY KEY, bare TEXT NOT NULL);
CREATE INDEX fact_account_bare ON fact_account (bare);
