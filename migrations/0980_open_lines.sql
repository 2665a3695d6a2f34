-- The clearing read the lines of all years to find those that wait for a statement; while it issued, as SQLite's one writer. A line that
-- was reversed, and its twin, never get into one and are left out. Only the clearing has this condition, so nothing else is looked for
-- by this index, and it needs no estimate.
CREATE INDEX settlement_open ON settlement (settled_on)
    WHERE clearing_no = '' AND (adjusts = 1 OR (reverses = '' AND status IN ('SETTLED', 'RECONCILED')));
