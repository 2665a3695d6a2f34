-- Tools that capture changes publish all tables of a database. PostgreSQL then refuses to change or delete rows of a table without a
-- primary key, unless it may tell them by all their values.

-- [postgres]
-- Each lock is given back before the next is asked for: a hub that runs meanwhile takes them in another order, and the two would wait
-- for one another. A step that was broken off halfway may be repeated.
ALTER TABLE person_identifier REPLICA IDENTITY FULL;
COMMIT AND CHAIN;
ALTER TABLE disaster_act REPLICA IDENTITY FULL;
COMMIT AND CHAIN;
ALTER TABLE tally REPLICA IDENTITY FULL;
COMMIT AND CHAIN;
ALTER TABLE latest_past REPLICA IDENTITY FULL;
COMMIT AND CHAIN;
ALTER TABLE owed REPLICA IDENTITY FULL;
COMMIT AND CHAIN;
ALTER TABLE restored REPLICA IDENTITY FULL;
