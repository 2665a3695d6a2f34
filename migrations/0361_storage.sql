-- How PostgreSQL keeps its largest tables. Apart from the ledger's step: a lane that is running holds tables of both.

-- [postgres]
-- Rows of these are found by their keys: a plan needs little but their size. The hub has them counted when they have doubled;
-- counting at every tenth took a twelfth of the server's work in a first load.
DO $$ DECLARE one name; BEGIN
    FOREACH one IN ARRAY ARRAY['arrival', 'fact_link', 'fact_person', 'fence', 'lake_delivery', 'ledger_near', 'object_past', 'partner_sent',
        'person_event', 'person_find', 'person_identifier', 'push_counted', 'receipt', 'said', 'source_record', 'statement'] LOOP
        EXECUTE format('ALTER TABLE %I SET (autovacuum_analyze_scale_factor = 1)', one);
    END LOOP;
END $$;
-- What is sealed gets no smaller.
ALTER TABLE mailbox ALTER COLUMN body SET STORAGE EXTERNAL;
ALTER TABLE latest ALTER COLUMN body SET STORAGE EXTERNAL;
ALTER TABLE partner_sent ALTER COLUMN body SET STORAGE EXTERNAL;
-- Each lane changes all rows of a page at once. Where the page has room for that, the index is left alone.
ALTER TABLE arrival SET (fillfactor = 50);
