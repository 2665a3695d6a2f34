PRAGMA query_only = ON;

PRAGMA busy_timeout = 10000;

SELECT name FROM sqlite_master WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite~_%' ESCAPE '~' ORDER BY name;

SELECT p.name, p.type, m.name FROM sqlite_master m JOIN pragma_table_info(m.name) p WHERE m.type IN ('table', 'view') AND lower(m.name) = lower($1) AND $2 IS NULL ORDER BY p.cid;

SELECT p.name FROM sqlite_master m JOIN pragma_table_info(m.name) p WHERE m.type = 'table' AND lower(m.name) = lower($1) AND $2 IS NULL AND p.pk > 0 ORDER BY p.pk;

SELECT source."ID", source."MOD_TIME", source."JE", source."RV" FROM "dibao"."T_HJXX" source LIMIT 500;

SELECT source."ID", source."MOD_TIME", source."JE", source."RV" FROM "dibao"."T_HJXX" source WHERE source."MOD_TIME" IS NOT NULL ORDER BY source."MOD_TIME", source."ID" LIMIT 512;

SELECT source."ID", source."MOD_TIME", source."JE", source."RV" FROM "dibao"."T_HJXX" source WHERE source."MOD_TIME" = $1 AND source."ID" >= $2 AND source."ID" > $3 AND source."MOD_TIME" <= $4 ORDER BY source."MOD_TIME", source."ID" LIMIT 512;
-- 2017-07-03 09:00:00 | 7 | 7 | 2017-07-03 09:00:00

SELECT source."ID", source."MOD_TIME", source."JE", source."RV" FROM "dibao"."T_HJXX" source WHERE source."MOD_TIME" >= $1 AND (source."MOD_TIME" > $2 OR (source."MOD_TIME" = $3 AND source."ID" > $4)) AND source."MOD_TIME" <= $5 ORDER BY source."MOD_TIME", source."ID" LIMIT 512;
-- 2017-07-03 09:00:00 | 2017-07-03 09:00:00 | 2017-07-03 09:00:00 | 7 | 2017-07-03 09:00:00

SELECT source."ID", source."MOD_TIME", source."JE", source."RV" FROM "dibao"."T_HJXX" source WHERE source."RV" >= $1 AND (source."RV" > $2 OR (source."RV" = $3 AND source."ID" > $4)) AND source."RV" IS NOT NULL ORDER BY source."RV", source."ID" LIMIT 512;
-- 00000000000007D1 | 00000000000007D1 | 00000000000007D1 | 7

SELECT source."RV" FROM "dibao"."T_HJXX" source WHERE source."RV" IS NOT NULL ORDER BY source."RV" DESC LIMIT 1;

SELECT CAST(COUNT(*) AS TEXT) FROM "dibao"."T_HJXX" source WHERE source."MOD_TIME" IS NULL OR source."MOD_TIME" > $1;
-- 2017-07-03 09:00:00

SELECT source."ID", source."MOD_TIME", source."JE", source."RV" FROM "dibao"."T_HJXX" source WHERE (source."MOD_TIME" IS NULL OR (source."MOD_TIME" >= $1 AND (source."MOD_TIME" > $2 OR (source."MOD_TIME" = $3 AND source."ID" > $4)))) AND source."ID" > $5 ORDER BY source."ID" LIMIT 512;
-- 2017-07-03 09:00:00 | 2017-07-03 09:00:00 | 2017-07-03 09:00:00 | 7 | 7

SELECT source."ID", source."MOD_TIME", source."JE", source."RV" FROM "dibao"."T_HJXX" source WHERE (source."ID" IN ($1, $2)) ORDER BY source."ID" LIMIT 20000;
-- 7 | 8

SELECT CAST(COUNT(DISTINCT LENGTH(TRIM(source."RV"))) AS TEXT) FROM "dibao"."T_HJXX" source WHERE LENGTH(TRIM(source."RV")) > 0;

SELECT source."RV" FROM "dibao"."T_HJXX" source WHERE substr('0000000000000000000000000000000000000000' || trim(source."RV"), -40) IS NOT NULL ORDER BY substr('0000000000000000000000000000000000000000' || trim(source."RV"), -40) DESC LIMIT 1;

