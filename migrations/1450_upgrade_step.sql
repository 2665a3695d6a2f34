-- The one-time data steps that run at startup, after the migrations. A step without a row has not begun.
CREATE TABLE upgrade_step (
    name TEXT PRIMARY KEY,
    owner TEXT NOT NULL,             -- the process that runs or ran the step
    leased_until BIGINT NOT NULL,    -- by the database's clock; after this time another process may take over an unfinished step
    done_at BIGINT                   -- NULL until the step has succeeded
);
