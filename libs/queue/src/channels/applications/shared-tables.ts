// Finds environments or applications that share the queue's tables by mistake, and so take each other's deliveries.
import { handlerChannels } from '../../core/delivery/handler-rows';
import type { MismatchFacts, ReportedProcess } from './mismatch-facts';
import { queuedEmailHandler } from '../../core/built-in-channels/email-rows';
import { deploymentOverlapSeconds, epochSecondsToDate, type Mismatch, quoteName } from './mismatch';

/**
 * Finds live applications with different schemas of their own that run the same handler or channel. They are probably
 * two environments that share the queue's tables by mistake.
 */
export function findSharedTables({ processes, builds }: MismatchFacts, tables: string): Mismatch[] {
  const found = new Map<string, Mismatch>();
  /** The first process that runs each handler or channel. */
  const runners = new Map<string, ReportedProcess>();
  const describeApplication = ({ application, schema }: ReportedProcess): string =>
    `${quoteName(application)} with the schema ${quoteName(schema)}`;
  for (const process of processes.filter(({ isLive, schema }) => isLive && schema !== null)) {
    const work = [
      ...builds[process.build]!.filter(({ runs }) => runs).map(({ name }) => `handler ${quoteName(name)}`),
      ...process.channels.filter((name) => !handlerChannels.includes(name)).map((name) => `channel ${quoteName(name)}`),
    ];
    for (const description of work) {
      const other = runners.get(description) ?? process;
      runners.set(description, other);
      const key = `shared:${[other.schema!, process.schema!].toSorted().join(' ')}`;
      if (other.schema === process.schema || found.has(key)) continue;
      found.set(key, {
        kind: 'shared_tables',
        key,
        problem: `${describeApplication(other)} and ${describeApplication(process)} both run the ${description} on the tables in ${tables}, so they take each other's deliveries.`,
        action: 'Give each environment its own tables with the option schema of DeliveriesModule.',
        since: epochSecondsToDate(process.startedAt),
      });
    }
  }
  return [...found.values()];
}

/** Finds live processes that send with and without `NODE_ENV=production`, which keeps the tables from being marked. */
export function findMixedEnvironments({ environment, processes }: MismatchFacts): Mismatch[] {
  const senders = processes.filter(({ isLive, maySend, channels }) => isLive && maySend && channels.length > 0);
  const inside = senders.find(({ isProduction }) => isProduction);
  const outside = senders.find(({ isProduction }) => !isProduction);
  if (!inside || !outside || environment === 'development') return [];
  return [
    {
      kind: 'shared_tables',
      key: 'environments',
      problem: `${quoteName(outside.application)} sends without NODE_ENV=production, and ${quoteName(inside.application)} sends with it.`,
      action:
        'Set that variable for every process of production, and give other environments their own database. ' +
        '"npx nest-deliveries processes" lists their hosts.',
      since: epochSecondsToDate(Math.max(inside.startedAt, outside.startedAt)),
    },
  ];
}

/**
 * Finds live processes that queue emails with different default senders. Every process that runs the built-in handler
 * takes all queued emails, and sends them as its own.
 */
export function findSharedEmails({ now, processes, builds }: MismatchFacts, tables: string): Mismatch[] {
  const withSender = processes.filter(({ isLive, emailSender }) => isLive && emailSender !== null);
  const sender = withSender.find(({ build }) =>
    builds[build]!.some(({ name, runs }) => runs && name === queuedEmailHandler),
  );
  const sideBySideSince = (process: ReportedProcess): number => Math.max(process.startedAt, sender!.startedAt);
  // A deployment of one application may be changing the sender.
  const mayBeDeployment = (process: ReportedProcess): boolean =>
    process.isProduction &&
    process.application === sender!.application &&
    now - sideBySideSince(process) < deploymentOverlapSeconds;
  const other =
    sender && withSender.find((process) => process.emailSender !== sender.emailSender && !mayBeDeployment(process));
  if (!sender || !other) return [];
  const describeApplication = ({ application, emailSender }: ReportedProcess): string =>
    `${quoteName(application)} with the sender ${quoteName(emailSender)}`;
  return [
    {
      kind: 'shared_tables',
      key: `senders:${[sender.emailSender!, other.emailSender!].toSorted().join(' ')}`,
      problem:
        `${describeApplication(sender)} and ${describeApplication(other)} both queue emails in ${tables}, so one sends the ` +
        "other's emails, with its own sender, templates and relay.",
      action:
        'Give each application its own tables with the option schema of DeliveriesModule. If they are services of one ' +
        'application, give them the same default sender.',
      since: epochSecondsToDate(sideBySideSince(other)),
    },
  ];
}
