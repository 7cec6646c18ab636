import { shownChannelSql } from '../find/incoming.sql';

const entries = {
  cancel: ['delivery_cancelled', `'was', was, 'inFlight', in_flight`],
  retry: [
    'delivery_retried',
    `'restartedBehind', (SELECT count(*) FROM behind b WHERE b.channel = changed.channel AND b.ordering_key = changed.ordering_key)`,
  ],
} as const;

/**
 * Defines `remembered`: an audit entry for each delivery in `changed`. The other arguments are SQL; `more` continues
 * the pairs of its payload.
 */
export const rememberSql = (
  schema: string,
  kind: keyof typeof entries,
  actor: string,
  event: string,
  more = '',
): string => `remembered AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, delivery_id, audit, occurred_at)
  SELECT ${event}, '${entries[kind][0]}', jsonb_build_object('channel', ${shownChannelSql('channel')}, ${entries[kind][1]}${more}), ${actor}, id, true, clock_timestamp()
    FROM changed
)`;
