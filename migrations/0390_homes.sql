-- Its system has deleted the description. The members stay, unseen: a family that goes on in another system keeps its household.
ALTER TABLE household_source ADD COLUMN deleted BIGINT NOT NULL DEFAULT 0;
UPDATE household_source SET deleted = 1 WHERE event_id IN (SELECT event_id FROM fact WHERE dataset = 'household' AND deleted = 1);
