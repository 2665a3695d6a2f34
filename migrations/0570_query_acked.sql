-- 1 where the provider had acknowledged the query before a reminder sent it on its way again.
ALTER TABLE verification_query ADD COLUMN acked BIGINT NOT NULL DEFAULT 0;
