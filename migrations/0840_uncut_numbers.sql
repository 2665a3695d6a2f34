-- A valid number that ends in 000 may be a citizen's own, or what a spreadsheet has left of several. So nobody holds it in
-- `person_identifier`: its keyed hash stands beside each person who has no other. Routers fill it in for stored persons when they start.
ALTER TABLE person ADD COLUMN uncut_hash TEXT NOT NULL DEFAULT '';
CREATE INDEX person_uncut ON person (uncut_hash) WHERE uncut_hash <> '';
