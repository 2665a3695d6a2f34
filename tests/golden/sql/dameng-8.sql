SELECT DISTINCT table_name FROM all_tab_columns WHERE owner = SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA') ORDER BY table_name;

SELECT column_name, data_type, table_name FROM all_tab_columns WHERE UPPER(table_name) = UPPER(?) AND owner = COALESCE(UPPER(?), SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA')) ORDER BY table_name, column_id;

SELECT k.column_name FROM all_constraints c INNER JOIN all_cons_columns k ON k.owner = c.owner AND k.constraint_name = c.constraint_name WHERE c.constraint_type = 'P' AND UPPER(c.table_name) = UPPER(?) AND c.owner = COALESCE(UPPER(?), SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA')) ORDER BY k.position;

SELECT "ID", TO_CHAR("MOD_TIME", 'YYYY-MM-DD HH24:MI:SS.FF6'), "JE", "RV" FROM "dibao"."T_HJXX" source LIMIT 500;

SELECT "ID", TO_CHAR("MOD_TIME", 'YYYY-MM-DD HH24:MI:SS.FF6'), "JE", "RV" FROM "dibao"."T_HJXX" source WHERE source."MOD_TIME" IS NOT NULL ORDER BY source."MOD_TIME", source."ID" LIMIT 512;

SELECT "ID", TO_CHAR("MOD_TIME", 'YYYY-MM-DD HH24:MI:SS.FF6'), "JE", "RV" FROM "dibao"."T_HJXX" source WHERE source."MOD_TIME" = TO_TIMESTAMP(?, 'YYYY-MM-DD HH24:MI:SS.FF') AND source."ID" >= ? AND source."ID" > ? AND source."MOD_TIME" <= TO_TIMESTAMP(?, 'YYYY-MM-DD HH24:MI:SS.FF') ORDER BY source."MOD_TIME", source."ID" LIMIT 512;
-- 2017-07-03 09:00:00 | 7 | 7 | 2017-07-03 09:00:00

SELECT "ID", TO_CHAR("MOD_TIME", 'YYYY-MM-DD HH24:MI:SS.FF6'), "JE", "RV" FROM "dibao"."T_HJXX" source WHERE source."MOD_TIME" >= TO_TIMESTAMP(?, 'YYYY-MM-DD HH24:MI:SS.FF') AND (source."MOD_TIME" > TO_TIMESTAMP(?, 'YYYY-MM-DD HH24:MI:SS.FF') OR (source."MOD_TIME" = TO_TIMESTAMP(?, 'YYYY-MM-DD HH24:MI:SS.FF') AND source."ID" > ?)) AND source."MOD_TIME" <= TO_TIMESTAMP(?, 'YYYY-MM-DD HH24:MI:SS.FF') ORDER BY source."MOD_TIME", source."ID" LIMIT 512;
-- 2017-07-03 09:00:00 | 2017-07-03 09:00:00 | 2017-07-03 09:00:00 | 7 | 2017-07-03 09:00:00

SELECT "ID", TO_CHAR("MOD_TIME", 'YYYY-MM-DD HH24:MI:SS.FF6'), "JE", "RV" FROM "dibao"."T_HJXX" source WHERE source."RV" >= ? AND (source."RV" > ? OR (source."RV" = ? AND source."ID" > ?)) AND source."RV" IS NOT NULL ORDER BY source."RV", source."ID" LIMIT 512;
-- 00000000000007D1 | 00000000000007D1 | 00000000000007D1 | 7

SELECT "RV" FROM "dibao"."T_HJXX" source WHERE source."RV" IS NOT NULL ORDER BY source."RV" DESC LIMIT 1;

SELECT CAST(COUNT(*) AS VARCHAR(20)) FROM "dibao"."T_HJXX" source WHERE source."MOD_TIME" IS NULL OR source."MOD_TIME" > TO_TIMESTAMP(?, 'YYYY-MM-DD HH24:MI:SS.FF');
-- 2017-07-03 09:00:00

SELECT "ID", TO_CHAR("MOD_TIME", 'YYYY-MM-DD HH24:MI:SS.FF6'), "JE", "RV" FROM "dibao"."T_HJXX" source WHERE (source."ID" IN (?, ?)) ORDER BY source."ID" LIMIT 20000;
-- 7 | 8

SELECT CAST(COUNT(DISTINCT LENGTH(TRIM(source."RV"))) AS VARCHAR(20)) FROM "dibao"."T_HJXX" source WHERE LENGTH(TRIM(source."RV")) > 0;

SELECT "RV" FROM "dibao"."T_HJXX" source WHERE LPAD(TRIM(source."RV"), 40, '0') IS NOT NULL ORDER BY LPAD(TRIM(source."RV"), 40, '0') DESC LIMIT 1;

