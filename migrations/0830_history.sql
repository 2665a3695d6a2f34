-- The number of a bank's next file was looked for among all files that it ever got. The day stands first, so that nothing else is
-- looked for by this index.
CREATE INDEX verification_file_day ON verification_file (day, provider, seq);

-- All files of an object were sorted to find its latest. Only that statement has this condition: with `file <> ''` PostgreSQL could
-- look for a name by this index too.
CREATE INDEX file_seen_latest ON file_seen (system, object, at) WHERE length(file) > 0;

-- Each page of an institution's statements read those of all institutions and years.
CREATE INDEX aid_statement_institution ON aid_statement (institution, month);
