-- How many dead letters there are, kept by the database like `tally`. The status page asks by code, the books ask by day and system,
-- of rows that could not be read and were not replayed. One table for both would have a row for every code on every day.

-- [sqlite]
CREATE TABLE dead_tally (
    code TEXT NOT NULL, stage TEXT NOT NULL, state TEXT NOT NULL, records BIGINT NOT NULL, PRIMARY KEY (code, stage, state)
) WITHOUT ROWID;
CREATE TABLE refused_tally (
    bookdate TEXT NOT NULL, system TEXT NOT NULL, records BIGINT NOT NULL, PRIMARY KEY (bookdate, system)
) WITHOUT ROWID;
INSERT INTO dead_tally SELECT code, stage, state, COUNT(*) FROM dead GROUP BY stage, state, code;
INSERT INTO refused_tally SELECT bookdate, system, COUNT(*) FROM dead WHERE stage IN ('decode', 'map') AND state <> 'replayed' GROUP BY 1, 2;
CREATE TRIGGER dead_comes AFTER INSERT ON dead BEGIN
    INSERT INTO dead_tally VALUES (NEW.code, NEW.stage, NEW.state, 1) ON CONFLICT (code, stage, state) DO UPDATE SET records = records + 1;
    INSERT INTO refused_tally SELECT NEW.bookdate, NEW.system, 1 WHERE NEW.stage IN ('decode', 'map') AND NEW.state <> 'replayed'
        ON CONFLICT (bookdate, system) DO UPDATE SET records = records + 1;
END;
CREATE TRIGGER dead_turns AFTER UPDATE OF code, stage, state, bookdate, system ON dead BEGIN
    UPDATE dead_tally SET records = records - 1 WHERE code = OLD.code AND stage = OLD.stage AND state = OLD.state;
    UPDATE refused_tally SET records = records - 1
        WHERE bookdate = OLD.bookdate AND system = OLD.system AND OLD.stage IN ('decode', 'map') AND OLD.state <> 'replayed';
    INSERT INTO dead_tally VALUES (NEW.code, NEW.stage, NEW.state, 1) ON CONFLICT (code, stage, state) DO UPDATE SET records = records + 1;
    INSERT INTO refused_tally SELECT NEW.bookdate, NEW.system, 1 WHERE NEW.stage IN ('decode', 'map') AND NEW.state <> 'replayed'
        ON CONFLICT (bookdate, system) DO UPDATE SET records = records + 1;
END;
CREATE TRIGGER dead_goes AFTER DELETE ON dead BEGIN
    UPDATE dead_tally SET records = records - 1 WHERE code = OLD.code AND stage = OLD.stage AND state = OLD.state;
    UPDATE refused_tally SET records = records - 1
        WHERE bookdate = OLD.bookdate AND system = OLD.system AND OLD.stage IN ('decode', 'map') AND OLD.state <> 'replayed';
END;

-- [postgres]
-- Each statement adds rows and touches none, so that no writer waits for another. They are summed up now and then.
CREATE TABLE dead_tally (code TEXT NOT NULL, stage TEXT NOT NULL, state TEXT NOT NULL, records BIGINT NOT NULL);
CREATE TABLE refused_tally (bookdate TEXT NOT NULL, system TEXT NOT NULL, records BIGINT NOT NULL);
ALTER TABLE dead_tally REPLICA IDENTITY FULL;
ALTER TABLE refused_tally REPLICA IDENTITY FULL;
CREATE FUNCTION dead_counted() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF TG_OP <> 'INSERT' THEN
        INSERT INTO dead_tally SELECT code, stage, state, -COUNT(*) FROM old_rows GROUP BY 1, 2, 3;
        INSERT INTO refused_tally SELECT bookdate, system, -COUNT(*) FROM old_rows
            WHERE stage IN ('decode', 'map') AND state <> 'replayed' GROUP BY 1, 2;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        INSERT INTO dead_tally SELECT code, stage, state, COUNT(*) FROM now_rows GROUP BY 1, 2, 3;
        INSERT INTO refused_tally SELECT bookdate, system, COUNT(*) FROM now_rows
            WHERE stage IN ('decode', 'map') AND state <> 'replayed' GROUP BY 1, 2;
    END IF;
    RETURN NULL;
END $$;
-- Who writes waits until all that is there is counted.
LOCK TABLE dead IN SHARE ROW EXCLUSIVE MODE;
INSERT INTO dead_tally SELECT code, stage, state, COUNT(*) FROM dead GROUP BY 1, 2, 3;
INSERT INTO refused_tally SELECT bookdate, system, COUNT(*) FROM dead WHERE stage IN ('decode', 'map') AND state <> 'replayed' GROUP BY 1, 2;
CREATE TRIGGER dead_comes AFTER INSERT ON dead REFERENCING NEW TABLE AS now_rows FOR EACH STATEMENT EXECUTE PROCEDURE dead_counted();
CREATE TRIGGER dead_goes AFTER DELETE ON dead REFERENCING OLD TABLE AS old_rows FOR EACH STATEMENT EXECUTE PROCEDURE dead_counted();
CREATE TRIGGER dead_turns AFTER UPDATE ON dead REFERENCING OLD TABLE AS old_rows NEW TABLE AS now_rows
    FOR EACH STATEMENT EXECUTE PROCEDURE dead_counted();
