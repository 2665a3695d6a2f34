-- What is asked each second, for each upload of a till and for each file, without a look at all batches, sales and files of the years.
CREATE INDEX partner_batch_accepted ON partner_batch (partner, dataset, at) WHERE state = 'accepted';
CREATE INDEX aid_sale_person ON aid_sale (person, institution, at);
CREATE INDEX file_seen_name ON file_seen (system, object, file);

-- What is worked off page by page stands in that order: else all that is left is sorted for each page.
CREATE INDEX dead_replaying ON dead (state, place, id) WHERE state = 'replaying';
CREATE INDEX dead_unmapped ON dead (system, dataset, place, id) WHERE stage = 'map' AND state = 'rejected';
CREATE INDEX reread_word_doubt ON reread_word (id, place, object_id) WHERE doubt <> '';
