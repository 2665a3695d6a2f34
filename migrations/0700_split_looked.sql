-- Persons that turned out to be two after the rules had looked at them: 0 until they have looked again.
ALTER TABLE identity_event ADD COLUMN looked BIGINT NOT NULL DEFAULT 0;
CREATE INDEX identity_event_looked ON identity_event (looked) WHERE looked = 0 AND kind = 'person.split';
