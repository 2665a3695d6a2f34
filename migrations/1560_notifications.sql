-- How far each notification channel and the syslog forwarder have got.
CREATE TABLE notification_cursor (
    name TEXT PRIMARY KEY,
    reached BIGINT NOT NULL
);
