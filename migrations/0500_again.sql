-- How often a report was entered again under the sequence that it had. Officers and acts know it by `revision + again`.
ALTER TABLE disaster_report ADD COLUMN again BIGINT NOT NULL DEFAULT 0;

-- Numbers of the queries whose answers in a bank's file are not taken yet, with spaces between; all others of the file are.
ALTER TABLE verification_file_seen ADD COLUMN waiting TEXT NOT NULL DEFAULT '';
