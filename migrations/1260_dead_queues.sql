-- An adapter may give a whole county one key. Each batch went through all its letters to find the oldest and the newest.
DROP INDEX dead_key;
CREATE INDEX dead_key ON dead (partition_key, stage, subscription, state, place);
