-- The sequence of a report's event. Its revision grows also where the place enters it again under the same one.
ALTER TABLE disaster_report ADD COLUMN sequence BIGINT NOT NULL DEFAULT 0;
UPDATE disaster_report SET sequence = revision;

-- Numbers of the queries whose answers in a bank's file are not taken yet, with spaces between; all others of the file are.
ALTER TABLE verification_file_seen ADD COLUMN waiting TEXT NOT NULL DEFAULT '';
