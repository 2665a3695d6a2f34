-- When the file was first read of which a second reading has said a word.
ALTER TABLE reread_word ADD COLUMN read_at BIGINT NOT NULL DEFAULT 0;
-- The place of a delivery among those of its batch, which have one time.
ALTER TABLE partner_sent ADD COLUMN turn BIGINT NOT NULL DEFAULT 0;
-- A row for each time that this store came back from a copy: cursors of mailboxes lie behind `at`, numbers of that day's files behind `seq`.
CREATE TABLE restored (at BIGINT NOT NULL, day TEXT NOT NULL, seq BIGINT NOT NULL);
-- Cursors of a mailbox that were passed over at restores, and not acknowledged by anybody.
ALTER TABLE mailbox_head ADD COLUMN skipped BIGINT NOT NULL DEFAULT 0;
-- The county of an object's last word, 0 if it is not known; and its turn among the letters of its key, 0 if it came before all.
ALTER TABLE fence ADD COLUMN county BIGINT NOT NULL DEFAULT 0;
ALTER TABLE fence ADD COLUMN turn BIGINT NOT NULL DEFAULT 0;
