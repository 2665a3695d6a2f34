-- The disaster reports that wait for a check, for the desk of an office. No other statement has this condition, so it needs no estimate.
CREATE INDEX disaster_report_unchecked ON disaster_report (status, as_of)
    WHERE COALESCE(status IN ('ENTERED', 'COUNTY_CHECKED', 'PREF_CHECKED'), FALSE);
