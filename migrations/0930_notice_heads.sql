-- Heads of households whom a notice must not name: their dibao has ended, or they are children. Other cases have no row.
CREATE TABLE notice_head (
    object_id TEXT PRIMARY KEY,      -- of the case
    event_id TEXT NOT NULL,          -- the row holds until the case has another record
    head TEXT NOT NULL,              -- keyed hash of village and name
    left_on TEXT NOT NULL,           -- `yyyy-mm-dd`, or empty
    child_until TEXT NOT NULL        -- the year of the eighteenth birthday, or empty
);
CREATE INDEX notice_head_name ON notice_head (head);
