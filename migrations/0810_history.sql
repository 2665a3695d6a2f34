-- As with the keys of loads: PostgreSQL looked for one content among all files of a new object, by the index of their names.
DROP INDEX file_seen_name;
CREATE INDEX file_seen_name ON file_seen (file, system, object, at);

-- Notices are found by their last day: in the order of places, those of today lay among those of all years.
DROP INDEX public_notice_division;
CREATE INDEX public_notice_until ON public_notice (to_date, division, object_id, from_date);

-- `after_gap` is 0 where the number before a sale was there when the sale came; only before the others can one be missing. A process
-- of the version before does not name the column, so it is 1 for its sales.

-- [sqlite]
ALTER TABLE aid_sale ADD COLUMN after_gap BIGINT NOT NULL DEFAULT 1;
UPDATE aid_sale SET after_gap = 0 WHERE EXISTS (
    SELECT 1 FROM aid_sale s WHERE s.institution = aid_sale.institution AND s.till = aid_sale.till AND s.seq = aid_sale.seq - 1);
CREATE INDEX aid_sale_gap ON aid_sale (after_gap, institution, till, seq) WHERE after_gap = 1;

-- [postgres]
-- The other way round, so that only those few are written again.
ALTER TABLE aid_sale ADD COLUMN after_gap BIGINT NOT NULL DEFAULT 0;
UPDATE aid_sale SET after_gap = 1 WHERE NOT EXISTS (
    SELECT 1 FROM aid_sale s WHERE s.institution = aid_sale.institution AND s.till = aid_sale.till AND s.seq = aid_sale.seq - 1);
ALTER TABLE aid_sale ALTER COLUMN after_gap SET DEFAULT 1;
CREATE INDEX aid_sale_gap ON aid_sale (after_gap, institution, till, seq) WHERE after_gap = 1;
