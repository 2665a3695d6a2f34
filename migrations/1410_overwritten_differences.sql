-- In format 1, another day's file could overwrite a HUB_ONLY difference with SITE_ONLY, or change its date. This restores each
-- difference as it was compared, so that a ruling applies to its settlement and a decided difference is not reopened.
-- A settlement that arrived after its difference was never compared. Its `recon` is empty, and its difference stays as it is.
UPDATE recon_line SET settled_on = s.settled_on, result = 'HUB_ONLY', hub_aid = s.aid, site_aid = 0 FROM settlement s
WHERE s.idem_key = recon_line.idem_key AND s.adjusts = 0 AND recon_line.state IN ('open', 'disputed', 'decided')
    AND (recon_line.state <> 'decided' AND s.recon = 'HUB_ONLY'
        OR recon_line.state = 'decided' AND recon_line.result IN ('SITE_ONLY', 'HUB_ONLY') AND s.recon IN ('MATCH', 'HUB_ONLY'));
