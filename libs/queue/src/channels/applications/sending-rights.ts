import { queuedEmailHandler } from '../../core/built-in-channels/email-rows';
import { webhooksChannel } from '../../core/built-in-channels/webhook-rows';
import { inboxSenderOf } from '../../core/delivery/handler-rows';
import type { Queue } from '../../database/queue';
import type { Rights } from '../../database/rights/missing-grants';
import { neededRights, partNames, partOf } from '../../database/rights/needed-rights';
import { rateLimitRights, type RequiredRights } from '../../database/rights/required-rights';
import type { Channel } from '../registry/channel-registry';
import type { LocalHandler } from '../registry/known-handlers';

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

/** Returns the further rights that a handler needs for its options and its events. */
function handlerRights(handler: LocalHandler, subscribe: boolean | undefined): Rights[] {
  const { name, perSecond, perSecondPerTenant, globalConcurrency, schedule, offBy, sources } = handler;
  const hasEvents = sources.some(({ type }) => type !== null);
  const rights: Rights[] = [];
  if (perSecond) rights.push(rateLimitRights);
  if (perSecondPerTenant) rights.push({ tables: rightsOn('webhook_paces', 'delivery_waitlists') });
  if (globalConcurrency) rights.push({ tables: {}, functions: ['take_seat'] });
  if (schedule && !offBy) {
    rights.push({ tables: recordingTables, functions: ['mark_schedules', 'save_schedules', 'stored_schedules'] });
  }
  if (sources.some(({ reactsTo, isBuiltInEvent }) => reactsTo ?? isBuiltInEvent)) {
    rights.push({ tables: recordingTables, functions: ['next_incoming_ordinal', 'record_story', 'try_preparing'] });
  }
  if (hasEvents && subscribe) {
    rights.push({ tables: {}, functions: ['report_process', 'stored_handlers', 'try_preparing'] });
  }
  // An automatic subscription inserts the deliveries that the handler has missed.
  if (hasEvents && subscribe === undefined) rights.push({ tables: { deliveries: 'INSERT' } });
  if (sources.some(({ type, destination }) => type === null && inboxSenderOf(destination) !== undefined)) {
    rights.push({ tables: rightsOn('webhook_inbox') });
  }
  if (name === queuedEmailHandler) rights.push({ tables: { queued_emails: 'SELECT' } });
  return rights;
}
