-- The processes that share work through leases. Each renews its row once a second.
CREATE TABLE lease_member (
    id TEXT PRIMARY KEY,
    role TEXT NOT NULL,
    host TEXT NOT NULL,
    pid BIGINT NOT NULL,
    machine TEXT NOT NULL,           -- equal for processes that see the same process ids
    session_tag TEXT NOT NULL,       -- the end of the application name of its database sessions
    candidacies TEXT NOT NULL,       -- a JSON object with the leases that it could hold, and its priority for each
    renewed_at BIGINT NOT NULL       -- by the database's clock
);

-- The owner of each piece of work. A lease is free if its owner is not in lease_member.
CREATE TABLE lease (
    name TEXT PRIMARY KEY,
    owner TEXT NOT NULL,
    epoch BIGINT NOT NULL            -- grows each time that the lease is acquired
);
