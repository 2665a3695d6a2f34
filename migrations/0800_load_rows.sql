-- Of two indexes that begin with the same columns PostgreSQL takes either, as long as it has not counted the rows of their values. It
-- looked for one key among all of its system, by the index that does not have the key.

-- [postgres]
DROP INDEX load_key_row;
CREATE INDEX load_key_row ON load_key (row_id, system, keys);
