-- The list for the tills of one county, and the doctor's count for a system that nobody reads, went through the facts of the whole
-- province. Only records of aid pay for this index, and little: it has some hundred keys, so a batch writes a few pages. No other
-- statement has its condition and no other index fits that, so it needs no estimate.
CREATE INDEX fact_aid ON fact (substr(division, 1, 6), system)
    WHERE COALESCE(dataset IN ('assistance-case', 'welfare-entitlement'), FALSE) AND deleted = 0;
