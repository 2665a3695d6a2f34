-- What a hospital, a partner or an officer asks about one day or one record, without a look at all years.
CREATE INDEX recon_line_state ON recon_line (state, settled_on, institution);
CREATE INDEX verification_asker ON verification (asked_by, at);
CREATE INDEX dispute_event ON dispute (event_id);
CREATE INDEX partner_resend_delivery ON partner_resend (delivery_id);
