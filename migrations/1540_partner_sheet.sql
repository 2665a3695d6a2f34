-- The rows of the spreadsheet files that partners have received. A daily file is written again with each batch.
CREATE TABLE partner_sheet (
    partner TEXT NOT NULL,
    dataset TEXT NOT NULL,
    day TEXT NOT NULL,          -- yyyymmdd
    part BIGINT NOT NULL,       -- the file's number on that day
    first_row BIGINT NOT NULL,
    body TEXT NOT NULL,         -- one batch of rows, encrypted
    PRIMARY KEY (day, partner, dataset, part, first_row)
);
