-- The states that were said since a request or case was last looked at, in their order: `STATE@milliseconds `, each with its blank.
ALTER TABLE service_request ADD COLUMN words TEXT NOT NULL DEFAULT '';
ALTER TABLE service_case ADD COLUMN words TEXT NOT NULL DEFAULT '';
