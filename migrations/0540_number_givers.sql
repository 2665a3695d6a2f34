-- Surnames of records that give a number which is not their person's: another's, a damaged one, or one of another birthday.
-- From five on it is what an office types for many, and no more are kept. Both are keyed hashes.
CREATE TABLE number_giver (
    number_hash TEXT NOT NULL,
    surname TEXT NOT NULL,
    PRIMARY KEY (number_hash, surname)
);
