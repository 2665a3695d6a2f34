-- Few requests were handed over by another platform. With all others under one empty key, PostgreSQL read the whole table for each batch.
DROP INDEX service_request_origin;
CREATE INDEX service_request_origin ON service_request (origin_no) WHERE origin_no <> '';
