-- The turn of the person index in which a merge or a split was made: by it a router finds those that have overtaken its batch,
-- whatever clocks say. 0 for those of earlier versions.
ALTER TABLE identity_event ADD COLUMN turn BIGINT NOT NULL DEFAULT 0;
CREATE INDEX identity_event_turn ON identity_event (turn);
