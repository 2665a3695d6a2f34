-- When the file was first read of which a second reading has said a word.
ALTER TABLE reread_word ADD COLUMN read_at BIGINT NOT NULL DEFAULT 0;
-- The place of a delivery among those of its batch, which have one time.
ALTER TABLE partner_sent ADD COLUMN turn BIGINT NOT NULL DEFAULT 0;
-- A row for each time that this store came back from a copy: cursors of mailboxes lie behind `at`, numbers of that day's files behind `seq`.
CREATE TABLE restored (at BIGINT NOT NULL, day TEXT NOT NULL, seq BIGINT NOT NULL);
