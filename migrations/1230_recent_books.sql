-- The last days of the books, and the names of their systems, without a look at all years.
CREATE INDEX handed_over_day ON handed_over (bookdate);
CREATE INDEX tally_system ON tally (system);
CREATE INDEX tally_past_system ON tally_past (system);

-- [postgres]
CREATE INDEX tally_day ON tally (bookdate);
CREATE INDEX refused_tally_day ON refused_tally (bookdate);
