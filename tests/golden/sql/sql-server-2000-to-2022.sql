SET LOCK_TIMEOUT 60000;

SELECT name FROM sysobjects WHERE xtype IN ('U', 'V') ORDER BY name;

SELECT c.name, t.name, o.name FROM sysobjects o INNER JOIN syscolumns c ON c.id = o.id INNER JOIN systypes t ON t.xusertype = c.xtype WHERE o.id = OBJECT_ID(?) ORDER BY c.colid;

SELECT c.name FROM sysindexes i INNER JOIN sysindexkeys k ON k.id = i.id AND k.indid = i.indid INNER JOIN syscolumns c ON c.id = k.id AND c.colid = k.colid WHERE i.id = OBJECT_ID(?) AND (i.status & 2048) = 2048 ORDER BY k.keyno;

SELECT TOP 500 [ID], CONVERT(VARCHAR(40), [MOD_TIME], 121), CONVERT(VARCHAR(40), [JE], 2), [RV] FROM [dibao].[T_HJXX] source;

SELECT TOP 512 [ID], CONVERT(VARCHAR(40), [MOD_TIME], 121), CONVERT(VARCHAR(40), [JE], 2), [RV] FROM [dibao].[T_HJXX] source WHERE source.[MOD_TIME] IS NOT NULL ORDER BY source.[MOD_TIME], source.[ID];

SELECT TOP 512 [ID], CONVERT(VARCHAR(40), [MOD_TIME], 121), CONVERT(VARCHAR(40), [JE], 2), [RV] FROM [dibao].[T_HJXX] source WHERE source.[MOD_TIME] = CONVERT(datetime, ?, 121) AND source.[ID] >= CONVERT(VARCHAR(4000), ?) AND source.[ID] > CONVERT(VARCHAR(4000), ?) AND source.[MOD_TIME] <= CONVERT(datetime, ?, 121) ORDER BY source.[MOD_TIME], source.[ID];
-- 2017-07-03 09:00:00 | 7 | 7 | 2017-07-03 09:00:00

SELECT TOP 512 [ID], CONVERT(VARCHAR(40), [MOD_TIME], 121), CONVERT(VARCHAR(40), [JE], 2), [RV] FROM [dibao].[T_HJXX] source WHERE source.[MOD_TIME] >= CONVERT(datetime, ?, 121) AND (source.[MOD_TIME] > CONVERT(datetime, ?, 121) OR (source.[MOD_TIME] = CONVERT(datetime, ?, 121) AND source.[ID] > CONVERT(VARCHAR(4000), ?))) AND source.[MOD_TIME] <= CONVERT(datetime, ?, 121) ORDER BY source.[MOD_TIME], source.[ID];
-- 2017-07-03 09:00:00 | 2017-07-03 09:00:00 | 2017-07-03 09:00:00 | 7 | 2017-07-03 09:00:00

SELECT TOP 512 [ID], CONVERT(VARCHAR(40), [MOD_TIME], 121), CONVERT(VARCHAR(40), [JE], 2), [RV] FROM [dibao].[T_HJXX] source WHERE source.[RV] >= CONVERT(BINARY(8), CONVERT(BIGINT, ?)) AND (source.[RV] > CONVERT(BINARY(8), CONVERT(BIGINT, ?)) OR (source.[RV] = CONVERT(BINARY(8), CONVERT(BIGINT, ?)) AND source.[ID] > CONVERT(VARCHAR(4000), ?))) AND source.[RV] IS NOT NULL ORDER BY source.[RV], source.[ID];
-- 2001 | 2001 | 2001 | 7

SELECT TOP 1 [RV] FROM [dibao].[T_HJXX] source WHERE source.[RV] IS NOT NULL ORDER BY source.[RV] DESC;

SELECT CAST(COUNT(*) AS VARCHAR(20)) FROM [dibao].[T_HJXX] source WHERE source.[MOD_TIME] IS NULL OR source.[MOD_TIME] > CONVERT(datetime, ?, 121);
-- 2017-07-03 09:00:00

SELECT TOP 512 [ID], CONVERT(VARCHAR(40), [MOD_TIME], 121), CONVERT(VARCHAR(40), [JE], 2), [RV] FROM [dibao].[T_HJXX] source WHERE (source.[MOD_TIME] IS NULL OR (source.[MOD_TIME] >= CONVERT(datetime, ?, 121) AND (source.[MOD_TIME] > CONVERT(datetime, ?, 121) OR (source.[MOD_TIME] = CONVERT(datetime, ?, 121) AND source.[ID] > CONVERT(VARCHAR(4000), ?))))) AND source.[ID] > CONVERT(VARCHAR(4000), ?) ORDER BY source.[ID];
-- 2017-07-03 09:00:00 | 2017-07-03 09:00:00 | 2017-07-03 09:00:00 | 7 | 7

SELECT TOP 20000 [ID], CONVERT(VARCHAR(40), [MOD_TIME], 121), CONVERT(VARCHAR(40), [JE], 2), [RV] FROM [dibao].[T_HJXX] source WHERE (source.[ID] IN (CONVERT(VARCHAR(4000), ?), CONVERT(VARCHAR(4000), ?))) ORDER BY source.[ID];
-- 7 | 8

SELECT CONVERT(VARCHAR(20), CONVERT(BIGINT, MIN_ACTIVE_ROWVERSION()) - 1);

SELECT CAST(COUNT(DISTINCT LEN(LTRIM(source.[RV]))) AS VARCHAR(20)) FROM [dibao].[T_HJXX] source WHERE LEN(LTRIM(source.[RV])) > 0;

SELECT TOP 1 [RV] FROM [dibao].[T_HJXX] source WHERE RIGHT(REPLICATE('0', 40) + LTRIM(RTRIM(source.[RV])), 40) IS NOT NULL ORDER BY RIGHT(REPLICATE('0', 40) + LTRIM(RTRIM(source.[RV])), 40) DESC;

