import { inboxSenderOf, preparedOf } from '../../core/delivery/handler-rows';
import type { HandlerDestination, MismatchFacts } from './mismatch-facts';
import { epochSecondsToDate, type Mismatch, quoteName } from './mismatch';

/** A handler that seems to have been renamed, and whose old name still has a subscription or pending deliveries. */
export interface Rename {
  readonly application: string;
  readonly channel: string;
  /** The handler's old name. */
  readonly oldName: string;
  /** The names that have replaced the old one. */
  readonly successors: readonly string[];
  readonly isSubscribed: boolean;
  /** Whether the successors existed first, which means that the application has gone back to them. */
  readonly isUndone: boolean;
  /** When the rename took effect, in seconds since 1970. */
  readonly since: number;
}

/** The period in which the processes of one application had a handler for one event type or sender. */
interface HandlerLifetime extends HandlerDestination {
  readonly application: string;
  readonly name: string;
  /** The builds that contained the handler. */
  readonly builds: Set<string>;
  /** When the first process with the handler started, in seconds since 1970. */
  readonly from: number;
  /** When a process with the handler last reported, or `MismatchFacts.now` while one is live. */
  until: number;
}

/**
 * Finds handlers that seem to have been renamed: names that follow each other for the same event within an application,
 * and that no process had together. A rename shows until a day after the last process with the old name has stopped.
 *
 * @param overlapSeconds how long old and new processes may run side by side, in seconds
 */
export function findRenames(facts: MismatchFacts, overlapSeconds: number): Rename[] {
  const groups = groupLifetimesBySource(facts);
  const live = groups.flat().filter(({ until }) => until === facts.now);
  const found = new Map<string, Rename>();
  for (const group of groups) {
    for (const old of group) {
      const successors = group.filter((next) => isSuccessor(next, old) && !areSeparateRoles(next, old, overlapSeconds));
      const [firstSuccessor] = successors;
      if (!firstSuccessor) continue;
      const { application, channel, name, destination } = old;
      const isOldHandler = (other: HandlerDestination): boolean =>
        preparedOf(other.channel) === channel && other.destination === destination;
      const hasMoved = live.some((other) => isOldHandler(other) && other.application !== application);
      const isSubscribed = facts.subscribed.some(isOldHandler);
      if (hasMoved || !(isSubscribed || facts.leftBehind.some(isOldHandler))) continue;
      found.set(`${channel} ${name}`, {
        application,
        channel,
        oldName: name,
        successors: successors.map((successor) => successor.name),
        isSubscribed,
        isUndone: successors.every(({ from }) => from < old.from),
        since: Math.max(old.from, firstSuccessor.from),
      });
    }
  }
  return [...found.values()];
}

/**
 * Whether the handler `next` came after `old`, and no build had both. After a rollback, the earlier name follows the
 * later one.
 */
const isSuccessor = (next: HandlerLifetime, old: HandlerLifetime): boolean =>
  (next.until === old.until ? next.from > old.from : next.until > old.until) &&
  ![...next.builds].some((build) => old.builds.has(build));

/**
 * Whether two handlers belong to different roles of one application, and so are no rename. One entry script can start
 * different modules. Those run side by side for long, and either still do or were deployed together.
 */
const areSeparateRoles = (a: HandlerLifetime, b: HandlerLifetime, overlapSeconds: number): boolean =>
  Math.min(a.until, b.until) - Math.max(a.from, b.from) >= overlapSeconds &&
  (a.until === b.until || Math.abs(a.from - b.from) < overlapSeconds);

/** Returns the period in which each handler was deployed, grouped by application, channel and event type or sender. */
function groupLifetimesBySource({ now, processes, builds }: MismatchFacts): HandlerLifetime[][] {
  const groups = new Map<string, Map<string, HandlerLifetime>>();
  for (const { application, build, startedAt, seenAt, isLive } of processes) {
    for (const { channel, name, type, destination } of builds[build]!) {
      const source = JSON.stringify([application, channel, type, inboxSenderOf(destination)]);
      const group = groups.get(source) ?? new Map<string, HandlerLifetime>();
      const lifetime = group.get(name) ?? {
        application,
        channel,
        name,
        destination,
        builds: new Set(),
        from: startedAt,
        until: 0,
      };
      lifetime.builds.add(build);
      lifetime.until = Math.min(now, Math.max(lifetime.until, isLive ? now : seenAt));
      groups.set(source, group.set(name, lifetime));
    }
  }
  return [...groups.values()].map((group) => [...group.values()]);
}

/** Builds the mismatch for a handler that seems to have been renamed, with advice on keeping either name. */
export function describeRename({
  application,
  channel,
  oldName,
  successors,
  isSubscribed,
  isUndone,
  since,
}: Rename): Mismatch {
  const quotedOldName = quoteName(oldName);
  const quotedNewNames = successors.map(quoteName).join(' or ');
  const retireAdvice =
    `${isSubscribed ? `run "npx nest-deliveries unsubscribe ${oldName}" and ` : ''}cancel its deliveries. ` +
    `That drops the work that only ${quotedOldName} has, such as reminders, so check what waits first.`;
  const repeatWarning = isSubscribed
    ? `If ${quotedOldName} returns, it repeats every event that ${quotedNewNames} has handled meanwhile. `
    : '';
  return {
    kind: 'renamed_handler',
    key: `renamed:${channel} ${oldName}`,
    problem:
      `Handler ${quotedNewNames} seems to replace ${quotedOldName} in ${quoteName(application)}. Each name is a separate handler: ` +
      `waiting deliveries stay with ${quotedOldName}${isSubscribed ? ', and both get every event, even while one is stopped' : ''}.`,
    action: isUndone
      ? `Keep ${quotedNewNames}, which is the earlier name. To retire ${quotedOldName}, ${retireAdvice}`
      : `${repeatWarning}To go back to ${quotedOldName} safely, follow docs/handlers/several-applications.md#undo-a-rename. If ${quotedOldName} is meant to end, ${retireAdvice}`,
    since: epochSecondsToDate(since),
    channel,
    handler: oldName,
    successors,
  };
}
