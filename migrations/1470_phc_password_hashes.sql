-- Formats 1 and 2 store a password hash as `argon2id$<salt>$<hash>` in hexadecimal. This rewrites it as a PHC string, which uses
-- base64 without padding, and keeps the suffix that marks an initial password. SQLite has no base64 function, so each step of
-- the recursion converts three hexadecimal digits into two base64 characters. Zeros pad the salt and the hash to whole steps.
WITH RECURSIVE
    number (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM number WHERE n < 15),
    digit (n, symbol) AS (SELECT n, substr('0123456789abcdef', n + 1, 1) FROM number),
    base64 (alphabet) AS (SELECT 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'),
    converted (account, rest, encoded) AS (
        SELECT name, substr(password, 10, 32) || '0' || substr(password, 43, 64) || '00', substr(password, 1, 0)
        FROM console_user WHERE substr(password, 1, 9) = 'argon2id$'
        UNION ALL
        SELECT account, substr(rest, 4),
            encoded || substr(alphabet, a.n * 4 + b.n / 4 + 1, 1) || substr(alphabet, (b.n % 4) * 16 + c.n + 1, 1)
        FROM converted CROSS JOIN base64
        JOIN digit a ON a.symbol = substr(rest, 1, 1)
        JOIN digit b ON b.symbol = substr(rest, 2, 1)
        JOIN digit c ON c.symbol = substr(rest, 3, 1)
    )
UPDATE console_user
SET password = '$argon2id$v=19$m=19456,t=2,p=1$' || substr(encoded, 1, 22) || '$' || substr(encoded, 23, 43) || substr(password, 107)
FROM converted WHERE account = name AND length(encoded) = 66;
