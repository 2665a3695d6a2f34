-- The indicators that the ministry was last told, where the report has been entered again since.
ALTER TABLE disaster_report ADD COLUMN sent TEXT NOT NULL DEFAULT '';
