-- Where polling of each source object resumes.
CREATE TABLE position (
-- The latest accepted version of each source object. The router drops older and equal versions.
CREATE TABLE fence (
-- The audit log: one hash chain for each writer. A row holds one entry, or a pack of entries.
CREATE TABLE ledger (
-- The signed end of each ledger chain, updated at every commit.
CREATE TABLE ledger_head (
-- Earlier signed ends of the chains, which reveal a truncated chain.
CREATE TABLE ledger_checkpoint (
-- One row for each record that the router has counted, with its outcome and its open deliveries.
CREATE TABLE arrival (
-- One row for each completed delivery. It makes a repeated delivery a no-op.
CREATE TABLE receipt (
-- Dead letters: rejected and parked messages, with encrypted bodies.
CREATE TABLE dead (
-- How often processing of a message has been started, to detect poison messages.
CREATE TABLE attempt (
-- How many records each source published and rejected on each day, for reconciliation.
CREATE TABLE handed_over (
-- The last sampled depth of each queue, so that reconciliation works while no process runs.
CREATE TABLE queue_depth (
-- Pushed records that are already counted in `handed_over`, so that a retry is not counted twice.
CREATE TABLE push_counted (
-- The master person index: one row for each person, with an encrypted profile.
CREATE TABLE person (
-- Retired person keys and the keys that replaced them.
CREATE TABLE person_redirect (
-- Which person each record of a source system belongs to, and on what evidence.
CREATE TABLE source_record (
-- Keyed hashes of ID numbers, and the persons who hold them.
CREATE TABLE person_identifier (
-- Review tasks: doubtful matches that an officer must decide.
CREATE TABLE review_item (
-- The outbox of merges and splits that holders of a person key must be notified of.
CREATE TABLE identity_event (
-- A known value under the hub's keys, to detect a wrong key file.
CREATE TABLE identity_key_check (
-- The intent log of the lake writer: pending and committed batches.
CREATE TABLE lake_batch (
-- Which lake batch carries each delivery, so that a retry is written only once.
CREATE TABLE lake_delivery (
-- Deliveries that wait for a partner to fetch them. An acknowledged row keeps its id and loses its body.
CREATE TABLE mailbox (
-- The last issued and the last acknowledged cursor of each mailbox. Writers lock this row.
CREATE TABLE mailbox_head (
-- Digests of the source files that have been read.
CREATE TABLE file_seen (
-- Delivery ids and digests of pushed requests, to recognise retries.
CREATE TABLE push_seen (
-- The keys of each source object that has full loads, and the last load that contained each key.
CREATE TABLE load_key (
-- The state and counts of each full load.
CREATE TABLE full_load (
-- Size, time and digest of files on SFTP servers, so that unchanged files are not fetched again.
CREATE TABLE sftp_seen (
-- Each distinct set of person attributes that a source has stated, encrypted.
CREATE TABLE statement (
-- Which source record gave which statement, and when.
CREATE TABLE said (
-- How many records bear each name, by keyed hash. Row 0 counts all records.
CREATE TABLE name_count (
-- Pairs of persons that a reviewer marked as different.
CREATE TABLE cannot_link (
-- Which events concern each person key, to find the partners that received the key.
CREATE TABLE person_event (
-- Households as the sources describe them.
CREATE TABLE household (
-- The source records that describe each household.
CREATE TABLE household_source (
-- The members that each source record lists for its household.
CREATE TABLE household_member (
-- The current values of each object that supervision and settlement read, encrypted.
CREATE TABLE fact (
-- The persons, households, cases, accounts and certificates that connect facts. All but persons are keyed hashes.
CREATE TABLE fact_link (
-- Findings of the supervision rules and of the checks on case status.
CREATE TABLE alert (
-- Medical aid settlements and their reversals. `person` is a keyed hash, and `body` is encrypted.
CREATE TABLE settlement (
-- How much of a year's cap and deductible each person has used. A settlement locks this row.
CREATE TABLE aid_year (
-- The last pre-settlement of each visit, which its settlement must equal.
CREATE TABLE presettlement (
-- Differences found by the daily reconciliation with hospitals. An open one keeps its settlement out of clearing.
CREATE TABLE recon_line (
-- The public keys of partners. A `valid_to` of 0 means no expiry.
CREATE TABLE partner_key (
-- Nonces of signed requests, to reject replays.
CREATE TABLE api_nonce (
-- Encrypted responses by `Idempotency-Key`.
CREATE TABLE api_answer (
-- Webhook URLs that partners registered through the API, with encrypted signing secrets.
CREATE TABLE partner_endpoint (
-- Encrypted copies of recent deliveries, kept so that they can be resent.
CREATE TABLE partner_sent (
-- Requests from partners to resend a delivery.
CREATE TABLE partner_resend (
-- Corrections that partners proposed before disputes existed. Nothing writes this table.
CREATE TABLE partner_correction (
-- Batches of records that partners submitted through the API.
CREATE TABLE partner_batch (
-- Households' signed consent to an asset verification.
CREATE TABLE authorisation (
-- Asset verification requests.
CREATE TABLE verification (
-- One query to one bank or other provider about one household member, with its answer.
CREATE TABLE verification_query (
-- Every version of each verification report. The highest version is in force.
CREATE TABLE verification_report (
-- The counter of identity decisions. Its row lock serialises them.
CREATE TABLE identity_turn (
-- Query files sent to banks that exchange files.
CREATE TABLE verification_file (
-- Answer files that have been read, with the error of a rejected one.
CREATE TABLE verification_file_seen (
-- The latest revision of each disaster report of each division.
CREATE TABLE disaster_report (
-- What offices did with each disaster report: verify, return or forward it.
CREATE TABLE disaster_act (
-- Disaster events that were merged into another event.
CREATE TABLE disaster_merge (
-- Disaster figures that other agencies published.
CREATE TABLE disaster_figure (
-- Console accounts, with their password hash, second factor and lockout state.
CREATE TABLE console_user (
-- Console sessions. `id` is the hash of the browser's cookie.
CREATE TABLE console_session (
-- Console actions that wait for a second person's approval.
CREATE TABLE console_request (
-- The event ids of earlier versions of each object, to find who received them.
CREATE TABLE object_past (
-- Disputes about the value of a field in a delivered record.
CREATE TABLE dispute (
-- The partners that hold a disputed value, and whether the correction has reached them.
CREATE TABLE dispute_receiver (
-- Current and past public notices, with only the fields that may be published.
CREATE TABLE public_notice (
-- The latest version of each citizen's request on a community service platform.
CREATE TABLE service_request (
-- One service matter of one citizen, across all the platforms that report it.
CREATE TABLE service_matter (
-- The cases in business systems that a service matter has led to.
CREATE TABLE service_case (
-- The outbox of notifications about service matters to departments and platforms.
CREATE TABLE service_telling (
-- Hospitals and pharmacies that are connected for settlement, with their networks and secrets.
CREATE TABLE aid_site (
-- Hospital visits, with the patient's aid category on the day of admission.
CREATE TABLE aid_visit (
-- The expense lines of each settlement, one row for each uploaded part.
CREATE TABLE aid_lines (
-- Sales that a pharmacy made offline. `loss` is aid that the till granted and the policy does not.
CREATE TABLE aid_sale (
-- Monthly clearing statements for each institution and county.
CREATE TABLE aid_statement (
-- Households' appeals against a bank's answer.
CREATE TABLE verification_appeal (
-- Files of deliveries for partners without an HTTP interface. The body is removed once acknowledged.
CREATE TABLE partner_file (
-- Which file carries each delivery.
CREATE TABLE partner_file_item (
-- The result of the last poll of each source.
CREATE TABLE source_turn (
-- The columns that each source object last had, to detect schema drift.
CREATE TABLE source_columns (
-- Which ID number was stated for which person, in format 1. It may be emptied.
CREATE TABLE fact_person (
-- The population of villages and communities, to check disaster figures.
CREATE TABLE unit_population (
-- Encrypted lists that accompany a disaster report, such as the dead and missing.
CREATE TABLE disaster_ledger (
-- Statements that moved to another person, so that every router keeps the same blocking keys.
CREATE TABLE statement_moved (
-- Reread jobs, one row for each source object, with position and counts.
CREATE TABLE reread (
-- The latest version that a running reread has seen of each object.
CREATE TABLE reread_word (
-- Operators' requests to running processes: pause a system or partner, or poll now.
CREATE TABLE control (
-- The result of the last comparison of each source with what arrived from it.
CREATE TABLE audit (
-- Answers that a provider has since corrected, encrypted.
CREATE TABLE verification_earlier (
-- Rejected answers, and whether their provider has been notified.
CREATE TABLE verification_refusal (
-- The heartbeat, role and configuration digests of each process. Times are the database's.
CREATE TABLE process (
-- The records and review tasks that each merge moved, so that it can be undone.
CREATE TABLE identity_moved (
-- The actions that officers took on each alert, in order.
CREATE TABLE alert_act (
-- The search index of persons, by a keyed hash of the name and the end of the ID number.
CREATE TABLE person_find (
-- How far the search index of persons has been built.
CREATE TABLE person_find_mark (
-- Counts of records by day, system and state. Triggers maintain it.
CREATE TABLE tally (
-- The body of the latest version of each record, in compressed and encrypted packs. `fence` points into them.
CREATE TABLE latest (
-- How many records of each pack are superseded, to choose packs for compaction.
CREATE TABLE latest_past (
-- Backfill jobs, which send existing records to a partner that joined later.
CREATE TABLE backfill (
-- Lookups by partners on each day, for their quotas.
CREATE TABLE question (
-- Cumulative counts of records received and delivered, for each hour of the last day.
CREATE TABLE hourly (
-- How many deliveries each partner is still due. Each batch adds a row, and rows are summed periodically.
CREATE TABLE owed (
-- The last search for lost deliveries of each partner, with its result.
CREATE TABLE astray (
-- The ranges of ledger rows that have moved to archive files.
CREATE TABLE ledger_part (
-- Which archive files mention ids with a given prefix.
CREATE TABLE ledger_shelf (
-- The size of the database, the archive and the lake on each day, in bytes.
CREATE TABLE held (
-- Counts of records whose `arrival` and `receipt` rows have expired, so that reconciliation still includes them.
CREATE TABLE tally_past (
-- Which ledger packs mention an event.
CREATE TABLE ledger_near (
-- Merges and splits that overtook a record in flight, until the record has been reassigned.
CREATE TABLE identity_late (
-- One row for each restore from a backup. Mailbox cursors and file numbers continue above it.
CREATE TABLE restored (
-- Short hashes of the event ids in each archive file, to skip files in a search.
CREATE TABLE ledger_mark (
-- The outbox of deletions from full loads, until a router has counted them.
CREATE TABLE load_gone (
-- The surnames that gave an ID number which is not theirs, to detect placeholder numbers. Both are keyed hashes.
CREATE TABLE number_giver (
-- Records that never reached a router and that an operator has written off.
CREATE TABLE written_off (
-- Persons whose valid ID number ends in 000, and so may look truncated by a spreadsheet.
CREATE TABLE person_uncut (
-- What each case says about its applicant, to suppress names that a public notice must not show.
CREATE TABLE notice_head (
-- Periodic roots of the ledger, which prove that each chain exists.
CREATE TABLE ledger_root (
-- Logins that a source has rejected, so that a restarting hub does not lock the account.
CREATE TABLE login_refused (
-- The outbox of records that the hub originates, until a router has counted them.
CREATE TABLE unrouted (
-- Maps the hash of an account number as written to the hash of its normalised form.
CREATE TABLE fact_account (
-- Counts of dead letters by code, stage and state. Triggers maintain it.
CREATE TABLE dead_tally (
-- Counts of source rows that were rejected and not replayed. Triggers maintain it.
CREATE TABLE refused_tally (
-- Rows of full loads whose key may be damaged. They hold back the load's deletions.
CREATE TABLE load_unmatched (
-- The members of each unsettled webhook batch, so that a retry has the same members and id.
CREATE TABLE webhook_batch (
-- The prefix of `dataschema` in each partner's events, fixed at the first delivery.
CREATE TABLE dataschema_prefix (
-- Where in each ledger chain the delivered event ids of format 2 end.
CREATE TABLE stored_ids_until (
-- Whether each partner receives source keys or pseudonyms for a dataset.
CREATE TABLE subject_scheme (
-- The years whose opening balances were imported or declared zero. Year 0 stands for all years.
CREATE TABLE aid_opening (
-- The tables that the hub has opened in the lake, to detect an unmounted share.
CREATE TABLE lake_table (
-- The one-time data upgrades that have completed.
CREATE TABLE upgrade_step (
