/** The maximum number of processes that are listed. A serverless host starts thousands in a day. */
const maxProcesses = 1_000;

/** Selects the processes that have reported, as `ProcessView`: the live ones first, then the most recently seen. */
export const processesSql = (schema: string, { onlyLive = false } = {}): string => `
SELECT p.id, p.application, p.host, p.pid, p.version, p.library_version AS "libraryVersion",
       p.application_schema AS "applicationSchema",
       state.status, p.started_at AS "startedAt", p.seen_at AS "seenAt", to_jsonb(p.channels) AS channels,
       (SELECT coalesce(jsonb_agg(h ORDER BY h.name), '[]') FROM (
          SELECT n.channel, n.name, array_remove(array_agg(n.type ORDER BY n.type), NULL) AS types,
                 bool_or(n.subscribed) AS subscribed, bool_or(n.runs) AS runs
            FROM jsonb_to_recordset(p.handlers)
              AS n (channel text, name text, type text, subscribed boolean, runs boolean)
           GROUP BY n.channel, n.name) h) AS handlers,
       to_jsonb(ARRAY (SELECT jsonb_object_keys(p.recorded) ORDER BY 1)) AS records
  FROM ${schema}.delivery_processes p
 CROSS JOIN LATERAL (
    SELECT CASE WHEN p.stopped_at IS NOT NULL THEN 'stopped'
                WHEN p.live_until > now() THEN 'live'
                ELSE 'silent' END AS status) state
 WHERE ${onlyLive ? `state.status = 'live'` : 'true'}
 ORDER BY CASE state.status WHEN 'live' THEN 'infinity' ELSE p.seen_at END DESC, p.application, p.started_at DESC
 LIMIT ${maxProcesses}`;
