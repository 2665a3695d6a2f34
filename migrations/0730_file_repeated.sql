-- The name of the latest day under which a content came again unchanged: a late file of a day before it is old.
ALTER TABLE file_seen ADD COLUMN repeated TEXT NOT NULL DEFAULT '';
