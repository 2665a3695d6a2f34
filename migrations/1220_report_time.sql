-- The reports of the last days, for a partner that asks which are new.
CREATE INDEX verification_report_at ON verification_report (at);
