-- When a dead letter was last replayed or discarded; 0 if that was not noted.
ALTER TABLE dead ADD COLUMN settled_at BIGINT NOT NULL DEFAULT 0;
-- The queues that refuse what a process publishes; empty if none does.
ALTER TABLE process ADD COLUMN refused_by TEXT NOT NULL DEFAULT '';
