import { queuedEmailHandler } from '../../core/built-in-channels/email-rows';
import { webhooksChannel } from '../../core/built-in-channels/webhook-rows';
import { inboxSenderOf } from '../../core/delivery/handler-rows';
import type { Queue } from '../../database/queue';
import type { Rights } from '../../database/rights/missing-grants';
import { neededRights, partNames, partOf } from '../../database/rights/needed-rights';
import { rateLimitRights, type RequiredRights } from '../../database/rights/required-rights';
import type { Channel } from '../registry/channel-registry';
import type { LocalHandler, LocalSource } from '../registry/known-handlers';

/** Returns all rights that `grants` gives on these tables. */
const rightsOn = (...tables: string[]): Rights['tables'] =>
  Object.fromEntries(tables.map((table) => [table, neededRights[table]!]));

/** What every process that sends needs. It leaves out recording, which fails in the caller without its rights. */
const queueRights: RequiredRights = {
  purpose: partNames.queue,
  tables: {
    ...rightsOn(...Object.keys(neededRights).filter((table) => partOf(table) === 'queue')),
    deliveries: 'SELECT, UPDATE, DELETE',
    events: 'SELECT, UPDATE, DELETE',
  },
};

const endpointRights: RequiredRights = {
  purpose: partNames.webhooks,
  tables: rightsOn('webhook_endpoints', 'webhook_messages', 'webhook_attempts', 'webhook_paces'),
  // A failure is recorded as an event if a handler subscribes to it.
  functions: ['has_subscribers', 'stored_handlers'],
};

/** The rights with which workers record ticks and reactions. */
const recordingTables: Rights['tables'] = { deliveries: 'INSERT', events: 'INSERT' };

/** Returns the rights that a process needs to send these channels, and to run its handlers in them. */
export function sendingRights(
  { options, channelRights }: Queue,
  channels: readonly Channel[],
  handlers: readonly LocalHandler[],
): RequiredRights[] {
  const names = channels.map(({ name }) => name);
  // A handler with `concurrency: 0` never runs in this process, so it needs no rights here.
  const running = handlers.filter(({ channel, isOff }) => names.includes(channel) && !isOff);
  return [
    queueRights,
    ...(names.includes(webhooksChannel) ? [endpointRights] : []),
    ...channelRights.filter(({ isNeededBy }) => channels.some(isNeededBy)),
    ...running.flatMap((handler) => {
      const purpose = handler.name === queuedEmailHandler ? partNames.emails : `handler "${handler.name}"`;
      return handlerRights(handler, options.handlers?.subscribe).map((rights) => ({ ...rights, purpose }));
    }),
  ];
}

/** Whether a handler's source is an event type. The other sources are ticks and messages of the inbox. */
const isEventSource = ({ type }: LocalSource): boolean => type !== null;

/** Returns the further rights that a handler needs for its options and its events. */
function handlerRights(handler: LocalHandler, subscribe: boolean | undefined): Rights[] {
  const { name, perSecond, perSecondPerTenant, globalConcurrency, schedule, offBy, sources } = handler;
  const hasEvents = sources.some(isEventSource);
  // `offBy` switches off only the schedule: this process records no ticks, but it still runs the handler.
  const recordsTicks = schedule !== undefined && offBy === undefined;
  const rights: Rights[] = [];
  // The `Pacer` reserves the permits of a rate (pacer.sql.ts).
  if (perSecond) rights.push(rateLimitRights);
  // A delivery takes a permit of its tenant, or joins the tenant's waitlist (workers/tenant-rates).
  if (perSecondPerTenant) rights.push({ tables: rightsOn('webhook_paces', 'delivery_waitlists') });
  // A call takes one of the seats that all processes share (seats.sql.ts).
  if (globalConcurrency) rights.push({ tables: {}, functions: ['take_seat'] });
  // The ticker reads and advances the schedule (cursors.sql.ts), and inserts its ticks (`recordTicksSql`).
  if (recordsTicks) {
    const functions = ['mark_schedules', 'next_incoming_ordinal', 'save_schedules', 'stored_schedules'];
    rights.push({ tables: recordingTables, functions });
  }
  // Workers record these events with their causes and incoming deliveries (recording/reactions), and prepare those
  // deliveries under the handler's lock (`lockHandlerSql`).
  if (sources.some(({ reactsTo, isBuiltInEvent }) => reactsTo ?? isBuiltInEvent)) {
    rights.push({ tables: recordingTables, functions: ['next_incoming_ordinal', 'record_story', 'try_preparing'] });
  }
  // The report of this process stores the subscription (report-writer.ts). Its incoming deliveries are prepared under
  // the handler's lock, too.
  if (hasEvents && subscribe) {
    rights.push({ tables: {}, functions: ['report_process', 'stored_handlers', 'try_preparing'] });
  }
  // An automatic subscription inserts the deliveries that the handler has missed (backfill.sql.ts).
  if (hasEvents && subscribe === undefined) rights.push({ tables: { deliveries: 'INSERT' } });
  // A handler of the inbox reads its stored message, and clean-up updates or deletes that later (inbox.sql.ts).
  if (sources.some((source) => !isEventSource(source) && inboxSenderOf(source.destination) !== undefined)) {
    rights.push({ tables: rightsOn('webhook_inbox') });
  }
  // The delivery's payload doesn't contain the email, so the handler reads it from its table (email-store.ts).
  if (name === queuedEmailHandler) rights.push({ tables: { queued_emails: 'SELECT' } });
  return rights;
}
