-- 1: the record stays with its person, whatever later records suggest. A human has decided about the person, or a home tied the
-- record to the others before one of them told of a move.
ALTER TABLE source_record ADD COLUMN pinned BIGINT NOT NULL DEFAULT 0;

-- What humans have decided so far.
WITH decided AS (
    SELECT new_key AS k FROM person_redirect WHERE reason = 'hand'
    UNION SELECT one_key FROM cannot_link WHERE lifted_at = 0
    UNION SELECT other_key FROM cannot_link WHERE lifted_at = 0)
    UPDATE source_record SET pinned = 1
    WHERE person_key IN (SELECT COALESCE(r.new_key, d.k) FROM decided d LEFT JOIN person_redirect r ON r.old_key = d.k);
