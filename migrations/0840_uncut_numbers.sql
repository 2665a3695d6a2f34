-- A valid number that ends in 000 may be a citizen's own, or what a spreadsheet has left of several. So nobody holds it in
-- `person_identifier`: each person who gives one has a row here. Routers add those of stored persons when they start.
-- As a column of `person` PostgreSQL would know nothing of it until it counts that table again, and read all persons to find one.
CREATE TABLE person_uncut (
    person_key TEXT PRIMARY KEY,
    number_hash TEXT NOT NULL        -- keyed; empty where the person has another number, or gives that of a relative
);
CREATE INDEX person_uncut_number ON person_uncut (number_hash);
