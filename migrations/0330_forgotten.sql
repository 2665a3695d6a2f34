-- Records of which the store has forgotten arrival and receipts: the books go on counting them.
CREATE TABLE tally_past (
    bookdate TEXT NOT NULL, system TEXT NOT NULL, what TEXT NOT NULL, records BIGINT NOT NULL,
    PRIMARY KEY (bookdate, system, what)
);
-- The newest receipt that kept a record of a part from being forgotten; 0 before the first look, the largest number when none did.
ALTER TABLE ledger_part ADD COLUMN awaited BIGINT NOT NULL DEFAULT 0;
