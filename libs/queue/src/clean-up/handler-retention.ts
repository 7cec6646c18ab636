import type { KnownHandlers, StoredHandler } from '../channel/known-handlers';
import { handlerChannels, incomingOf } from '../delivery/handler-rows';
import { endings, type KeptChannel, manual, type Retention } from './retention';

/** The stored handlers, and which of the channels $1 have deliveries that ended there. */
export const handlerRetentionSql = (schema: string): string => `
SELECT ${schema}.stored_handlers() AS stored,
       (SELECT coalesce(json_agg(c.name), '[]') FROM unnest($1::text[]) c (name)
         WHERE EXISTS (SELECT FROM ${schema}.deliveries d WHERE d.channel = c.name AND d.status <> 'pending' OFFSET 0)) AS ended`;

export interface HandlerRetentionRow {
  readonly stored: readonly StoredHandler[];
  readonly ended: readonly string[];
}

/** Handlers of 1.0.0 and earlier have no stored retention, so a process without their channel keeps their deliveries. */
const unknownRetention: Retention = { succeeded: manual, failed: manual, cancelled: manual };

/**
 * A handler whose application doesn't clean up may only be restarting, so it keeps its deliveries until an operator
 * retires it.
 */
const othersMayClean = ({ settings, isRun, subscribed }: StoredHandler): boolean =>
  settings.cleansUp === true || (settings.isRetired === true && !isRun && !subscribed);

/**
 * The channels of this process, and those of handlers that it lacks but has to clean up, because a handler that no
 * process runs may be retired. In those, only the deliveries that {@link othersMayClean} are deleted.
 */
export function channelsToClean(
  own: readonly KeptChannel[],
  { stored, ended }: HandlerRetentionRow,
  known: KnownHandlers,
  ownApplication: string,
): KeptChannel[] {
  const isOwn = (name: string): boolean => own.some((each) => each.name === name);
  const foreign = handlerChannels
    .filter((name) => !isOwn(name) && stored.some((each) => each.channel === name && !each.isRun))
    .map((name) => ({ name, retention: unknownRetention }));
  return [...own, ...foreign].flatMap(({ name, retention }) => {
    const ofHandlers = retentionOfHandlers({ name, retention }, stored, known, ownApplication);
    for (const each of stored) {
      if (!isOwn(name) && each.channel === name && !othersMayClean(each)) ofHandlers.set(each.name, unknownRetention);
    }
    return [name, incomingOf(name)]
      .filter((each) => ended.includes(each) || (each === name && isOwn(name)))
      .map((each) => ({ name: each, retention, ofHandlers }));
  });
}

/**
 * The retention of each handler in a channel. A process follows its own options for the handlers of its application,
 * and the stored ones for those that it lacks. If it has the code of another application's handler, the longer one
 * holds.
 */
function retentionOfHandlers(
  own: KeptChannel,
  stored: readonly StoredHandler[],
  known: KnownHandlers,
  ownApplication: string,
): Map<string, Retention> {
  const kept = new Map<string, Retention>();
  for (const { channel, name, application, settings } of stored) {
    const hasCode = known.has(channel, name);
    if (channel !== own.name || (hasCode && application === ownApplication)) continue;
    kept.set(name, longer(settings.retention, kept.get(name) ?? (hasCode ? own.retention : settings.retention)));
  }
  return kept;
}

function longer(first: Retention, second: Retention): Retention {
  const times = endings.map((ending) => {
    const [a, b] = [first[ending], second[ending]];
    return [ending, a === manual || b === manual ? manual : Math.max(a, b)];
  });
  return Object.fromEntries(times) as Retention;
}
