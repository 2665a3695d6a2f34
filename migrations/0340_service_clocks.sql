-- What the clocks of community services ask for each minute, without a look at all matters that are open or ever were.
DROP INDEX service_matter_due;
CREATE INDEX service_matter_overdue ON service_matter (ended_at, escalated_at, due_on, id)
    WHERE ended_at = 0 AND escalated_at = 0 AND due_on <> '' AND state <> 'SUSPENDED';
CREATE INDEX service_matter_unreached ON service_matter (state, partner, opened_at, id) WHERE state = 'DISPATCHED' AND partner = '';
