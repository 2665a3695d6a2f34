-- Settlements, requests of platforms and rows of batches, from the bus until a router has counted them: no source could say them again.
CREATE TABLE unrouted (
    occurrence TEXT PRIMARY KEY,
    place BIGINT NOT NULL,           -- the order in which they were handed over
    at BIGINT NOT NULL,              -- when the bus last had confirmed it
    sealed TEXT NOT NULL             -- the message
);
