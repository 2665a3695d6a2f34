-- The exchange asks every second whose details are to be destroyed, and which banks are to be reminded. It read every request of
-- three months for the one, and every file that a bank ever got for the other.
CREATE INDEX verification_reported ON verification (state, at) WHERE state = 'REPORTED';
CREATE INDEX verification_file_remind ON verification_file (provider, state, remind_at) WHERE remind_at > 0;
