import { areValidSql, giveBackSql, postponeSql, renewSql, waitingSql } from '../../../libs/queue/src/claim/claim.sql';
import {
  statementName,
  recordedStatement,
  type Statement,
  statements,
  statementText,
  type Variant,
} from '../../../libs/queue/src/claim/statements';
import { statusSql as jobStatusSql } from '../../../libs/operations/src/wait/status.sql';
import { scanPaths } from '../../../libs/queue/src/delivery/row';
import { checkBacklogSql } from '../../../libs/queue/src/incoming/backlog.sql';
import { waitingHandlersSql } from '../../../libs/queue/src/incoming/prepare.sql';
import { confirmSql } from '../../../libs/queue/src/lease/lease.sql';
import { storeOutputsSql } from '../../../libs/queue/src/output/output.sql';
import { endHoldSql, holdLaneSql } from '../../../libs/queue/src/pause/lane-holds.sql';
import { reserveSql } from '../../../libs/queue/src/pause/pacer';
import { settleRunsSql, settleSql, settleSuccessesSql } from '../../../libs/queue/src/settle/settle.sql';
import { statusSql } from '../../../libs/queue/src/wake-up/commit-watch';
import { notifySql } from '../../../libs/queue/src/wake-up/wake-ups';
import { takeSeatSql } from '../../../libs/queue/src/limits/seats.sql';
import { readHealthSql } from '../../../libs/webhooks/src/endpoint/endpoint-health';
import { shipmentOfDeliverySql, shipmentsSql } from '../../../libs/webhooks/src/endpoint/shipment.sql';
import { selectMessageSql as inboxBodySql } from '../../../libs/webhooks/src/inbox/inbox.sql';
import { insertSql } from '../../../libs/webhooks/src/message/attempt-log';
import { bodySql } from '../../../libs/webhooks/src/message/large-bodies';

/**
 * The statements of the workers that have a function: those that run for deliveries or at each poll.
 *
 * @param schema quoted
 */
export function frequentStatements(schema: string): [name: string, text: string][] {
  const { plain, park, makeReady, lanes, heads, held, wake, wakeAll, floors, lanesFromFloors, headsFromFloors } =
    statements;
  const varied = [
    lanes,
    heads,
    lanesFromFloors,
    headsFromFloors,
    held,
    ...scanPaths.map((path) => recordedStatement(path)),
  ];
  const ofWebhooks = scanPaths.map((path) =>
    recordedStatement(path, { name: 'shipments', sql: shipmentOfDeliverySql }),
  );
  const inVariant = (variant: Variant, all: Statement[]): [string, string][] =>
    all.map((each) => [statementName(each, variant), statementText(each, schema, variant)]);
  return [
    ...inVariant('own', [
      plain,
      recordedStatement('plain'),
      park,
      makeReady,
      floors,
      wake,
      wakeAll,
      ...varied,
      ...ofWebhooks,
    ]),
    ...inVariant('handlers', varied),
    ...inVariant('known', varied),
    ['deliveries_waiting', waitingSql(schema)],
    ['deliveries_incoming', waitingHandlersSql(schema)],
    ['deliveries_backlog', checkBacklogSql(schema)],
    ['deliveries_is_valid', areValidSql(schema)],
    ['deliveries_confirm', confirmSql(schema)],
    ['deliveries_renew', renewSql(schema)],
    ['deliveries_outputs', storeOutputsSql(schema)],
    ['deliveries_give_back', giveBackSql(schema)],
    ['deliveries_postpone', postponeSql(schema)],
    ['deliveries_settle', settleSql(schema)],
    ['deliveries_settle_detailed', settleSql(schema, '_detailed')],
    ['deliveries_settle_successes', settleSuccessesSql(schema)],
    ['deliveries_settle_runs', settleRunsSql(schema)],
    ['deliveries_hold_lane', holdLaneSql(schema)],
    ['deliveries_end_hold', endHoldSql(schema)],
    ['deliveries_pace', reserveSql(`${schema}.webhook_paces`)],
    ['deliveries_seat', takeSeatSql(schema)],
    ['deliveries_xact_status', statusSql],
    ['deliveries_notify', notifySql],
    ['deliveries_job_status', jobStatusSql(schema)],
    ['webhooks_shipments', shipmentsSql(schema)],
    ['webhooks_body', bodySql(schema)],
    ['webhooks_health', readHealthSql(schema)],
    ['webhooks_attempts', insertSql(schema)],
    ['webhooks_inbox_message', inboxBodySql(schema)],
  ];
}
