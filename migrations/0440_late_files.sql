-- The day or month in the name of a full file; empty where it has none, or one that had not come when the file was read.
ALTER TABLE full_load ADD COLUMN day TEXT NOT NULL DEFAULT '';
-- Its rows that the program refused.
ALTER TABLE full_load ADD COLUMN refused BIGINT NOT NULL DEFAULT 0;
-- Of a file that came after a full file of a later day: keys that it brought and that are older than this are gone. Else 0.
ALTER TABLE full_load ADD COLUMN behind BIGINT NOT NULL DEFAULT 0;
