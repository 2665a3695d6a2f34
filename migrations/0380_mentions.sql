-- By which of its records an event speaks of a person: the beginnings of their ids, parted by blanks. '?' where nobody noted it;
-- empty when all of them have gone to another person, and the row tells only who was sent the key.
ALTER TABLE person_event ADD COLUMN records TEXT NOT NULL DEFAULT '?';

-- Merges and splits that overtook a record on its way, until that is put right.
CREATE TABLE identity_late (
    id TEXT PRIMARY KEY, change TEXT NOT NULL, at BIGINT NOT NULL,
    person_key TEXT NOT NULL,        -- under which the record was kept
    led_to TEXT NOT NULL,            -- where that key led then, if it was retired
    step TEXT NOT NULL               -- tell (a merge, once more), follow
);
