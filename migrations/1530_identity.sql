-- The search finds a person under every name that a source holds, so a person has several entries. The index is built again.
CREATE TABLE person_find_old AS SELECT person_key, hash FROM person_find WHERE hash <> '';
DROP TABLE person_find;
CREATE TABLE person_find (person_key TEXT NOT NULL, hash TEXT NOT NULL, PRIMARY KEY (person_key, hash));
INSERT INTO person_find (person_key, hash) SELECT person_key, hash FROM person_find_old;
DROP TABLE person_find_old;
CREATE INDEX person_find_hash ON person_find (hash);
UPDATE person_find_mark SET turn = -1, person_key = '';

-- The persons whose benefits go to a bank account, and the payees that bank files name for it.
CREATE TABLE person_account (
    account TEXT NOT NULL,      -- keyed hash of the account number
    person_key TEXT NOT NULL,
    role TEXT NOT NULL,         -- beneficiary or payee
    PRIMARY KEY (account, person_key, role)
);
CREATE INDEX person_account_person ON person_account (person_key);

-- Unchanged allowances are not routed again. Payments are, so their next line links an earlier payee.
INSERT INTO person_account (account, person_key, role)
SELECT DISTINCT a.value, p.value, 'beneficiary' FROM fact f
JOIN fact_link a ON a.object_id = f.object_id AND a.kind = 'account'
JOIN fact_link p ON p.object_id = f.object_id AND p.kind = 'person' AND p.gone = 0
WHERE f.dataset = 'welfare-entitlement';
