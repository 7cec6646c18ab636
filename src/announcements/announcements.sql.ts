/**
 * Writes an announcement to the inbox of every active account. Locks the accounts until the commit, so that a
 * concurrent purge waits and then also deletes these rows.
 *
 * $1 announcement
 */
export const fillInboxesSql = `
WITH recipients AS MATERIALIZED (
  SELECT id FROM accounts WHERE status = 'active' ORDER BY id FOR SHARE
)
INSERT INTO notifications (account_id, kind, announcement_id)
SELECT id, 'announcement', $1 FROM recipients`;

/**
 * Creates a delivery for each recipient with a primary address. Skips users who have unsubscribed, unless the
 * announcement is essential.
 *
 * $1 announcement
 */
export const fanOutSql = `
SELECT 'account ' || n.account_id || ', announcement ' || n.announcement_id AS destination,
       jsonb_build_object('accountId', n.account_id) AS recipient,
       jsonb_build_object('announcementId', n.announcement_id) AS payload
  FROM notifications n
  JOIN announcements an ON an.id = n.announcement_id
  JOIN accounts a ON a.id = n.account_id
  JOIN addresses ad ON ad.account_id = a.id AND ad.is_primary
 WHERE n.announcement_id = $1 AND (an.essential OR a.announcements_by_email)`;

/**
 * Reads an announcement and one recipient for sending. Primary addresses are always verified. $1 announcement · $2
 * account
 */
export const messageSql = `
SELECT an.subject, an.text, an.essential, a.handle, ad.email, n.id AS "notificationId",
       a.status = 'active' AND n.id IS NOT NULL AS recipient, a.announcements_by_email AS wanted,
       ARRAY (SELECT token_digest FROM unsubscribe_links WHERE account_id = a.id ORDER BY 1) AS links
  FROM announcements an
  LEFT JOIN accounts a ON a.id = $2
  LEFT JOIN notifications n ON n.announcement_id = an.id AND n.account_id = a.id
  LEFT JOIN addresses ad ON ad.account_id = a.id AND ad.is_primary
 WHERE an.id = $1`;

/**
 * Finds the newest announcement emails to an account, for the dashboard's search.
 *
 * $1 account · $2 before this delivery, or null · $3 limit
 */
export const emailsOfAccountSql = `
SELECT ARRAY[d.id::text] AS "deliveryIds", an.subject AS title, $1::text AS subject
  FROM deliveries.deliveries d JOIN announcements an ON an.id::text = d.payload->>'announcementId'
 WHERE d.channel = 'announcement' AND d.recipient @> jsonb_build_object('accountId', $1::text)
   AND ($2::uuid IS NULL OR d.id < $2)
 ORDER BY d.id DESC LIMIT $3`;

/** Stores an unsubscribe link before it is sent. $1 digest of its token · $2 account */
export const unsubscribeLinkSql = `
INSERT INTO unsubscribe_links (token_digest, account_id) VALUES ($1, $2) ON CONFLICT DO NOTHING`;

/** Reads the announcement with the id $1, including its numbers of recipients and emails. */
export const announcementSql = `
SELECT id, subject, text, essential, sent_at AS "sentAt", recipients, emails, event_id AS "eventId" FROM announcements WHERE id = $1`;
