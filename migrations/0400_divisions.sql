-- The division of the record that a question about persons or a dispute is about; '?' until the console has looked it up in the ledger.
ALTER TABLE review_item ADD COLUMN division TEXT NOT NULL DEFAULT '?';
ALTER TABLE dispute ADD COLUMN division TEXT NOT NULL DEFAULT '?';
CREATE INDEX review_item_unplaced ON review_item (id) WHERE division = '?';
CREATE INDEX dispute_unplaced ON dispute (id) WHERE division = '?';
