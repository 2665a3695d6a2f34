-- Each view of the console's verifications sorted those of all years. These two stand in the order of that list, for the province and
-- for a county; the second also counts. A verification is written three or four times in its life, beside dozens of its queries. No
-- other statement has these expressions, so they need no estimate.
CREATE INDEX verification_list ON verification ((state <> 'OPEN'), (CASE WHEN state = 'OPEN' THEN at ELSE -at END), request_no);
CREATE INDEX verification_county ON verification
    (substr(division, 1, 6), (state <> 'OPEN'), (CASE WHEN state = 'OPEN' THEN at ELSE -at END), request_no, division);

-- The list of open matters read all that have ended. Only that list has this condition.
CREATE INDEX service_matter_open ON service_matter (due_on, opened_at, id) WHERE COALESCE(ended_at = 0, FALSE);
