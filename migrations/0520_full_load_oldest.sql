-- The sequence of the oldest record of a full file: the same as `sequence` where its records have the time of the file.
ALTER TABLE full_load ADD COLUMN oldest BIGINT NOT NULL DEFAULT 0;
