-- A partner's bill of a day and its list of deliveries, without a look at those of all partners and years. New rows come at the end
-- of each partner's, so a batch writes few pages.
CREATE INDEX receipt_time ON receipt (subscription, at, delivery_id);
