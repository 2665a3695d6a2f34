-- SQLite takes any value of an index for one of ten rows. So to find the dead letters of some keys it read all that have the right stage,
-- and held every open question against every row of a batch. It is told which columns many rows share: figures that are written down
-- give the same plans in a test and after ten years. PostgreSQL counts for itself.

-- [sqlite]
ANALYZE sqlite_schema;
DELETE FROM sqlite_stat1;
-- Of a million rows, how many have one value of an index's first column, of its first two, and so on.
WITH part AS (
    SELECT t.name AS tbl, i.name AS idx, c.seqno, i."unique" AND c.seqno = MAX(c.seqno) OVER (PARTITION BY i.name) AS is_key,
           MIN(c.name IN ('chain', 'code', 'dataset', 'institution', 'keys', 'kind', 'object', 'partner', 'provider', 'published', 'rule',
                          'settled_on', 'severity', 'stage', 'state', 'subscription', 'system', 'till'))
               OVER (PARTITION BY i.name ORDER BY c.seqno) AS is_shared
    FROM sqlite_schema t, pragma_index_list(t.name) i, pragma_index_info(i.name) c WHERE t.type = 'table'
) INSERT INTO sqlite_stat1 (tbl, idx, stat)
    SELECT tbl, idx, '1048576 ' || group_concat(
        CASE WHEN is_key THEN 1 WHEN is_shared THEN 16384 >> seqno ELSE 10 - seqno END, ' ' ORDER BY seqno) || ' noskipscan'
    FROM part GROUP BY tbl, idx HAVING MAX(is_shared);
ANALYZE sqlite_schema;
