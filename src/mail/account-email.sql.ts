/**
 * Reads a verification link for sending: the address, the account, and the digest of the token. Returns no row if the
 * address was removed or replaced.
 *
 * $1 address
 */
export const verificationSql = `
SELECT ad.email, a.handle, ad.token_digest AS digest, ad.verified_at IS NOT NULL AS verified,
       ad.link_expires_at <= now() AS expired, a.status = 'active' AS active
  FROM addresses ad JOIN accounts a ON a.id = ad.account_id
 WHERE ad.id = $1`;

/**
 * Reads a recovery link for sending. Returns no row if the account was deleted. $1 recovery · $2 the address that was
 * primary when the recovery started
 */
export const recoverySql = `
SELECT ad.email, a.handle, r.token_digest AS digest, a.status = 'active' AS active,
       r.used_at IS NOT NULL AS used, r.cancelled_at IS NOT NULL AS cancelled, r.expires_at <= now() AS expired
  FROM recoveries r
  JOIN accounts a ON a.id = r.account_id
  LEFT JOIN addresses ad ON ad.id = $2 AND ad.account_id = a.id AND ad.verified_at IS NOT NULL
 WHERE r.id = $1`;

/**
 * Reads new notifications with their accounts and verified addresses. Announcements have their own channel. $1
 * notifications
 */
export const notificationsSql = `
SELECT n.id, n.account_id AS "accountId", n.kind, n.data, a.handle,
       (SELECT coalesce(jsonb_agg(jsonb_build_object('id', ad.id, 'email', ad.email, 'primary', ad.is_primary)
                                  ORDER BY ad.created_at, ad.id), '[]')
          FROM addresses ad WHERE ad.account_id = a.id AND ad.verified_at IS NOT NULL) AS verified
  FROM notifications n JOIN accounts a ON a.id = n.account_id
 WHERE n.id = ANY($1) AND n.kind <> 'announcement'
 ORDER BY n.created_at, n.id`;
