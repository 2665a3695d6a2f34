-- A step of a compaction finds the notes of its own packs among those of all.
CREATE INDEX latest_past_pack ON latest_past (pack);
