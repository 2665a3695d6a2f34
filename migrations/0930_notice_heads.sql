-- What each case says of its applicant, whom a notice must not name when the dibao has ended, or as a child.
CREATE TABLE notice_head (
    object_id TEXT PRIMARY KEY,      -- of the case
    head TEXT NOT NULL,              -- keyed hash of village and name
    in_dibao BIGINT NOT NULL,        -- 1 from the approval of dibao to its end
    left_on TEXT NOT NULL,           -- `yyyy-mm-dd`, or empty
    child_until TEXT NOT NULL        -- the year of the eighteenth birthday, or empty
);
CREATE INDEX notice_head_name ON notice_head (head);
