import { setTimeout as sleep } from 'node:timers/promises';
import type { Reply } from '../../../support/operators/replies';
import type { Stage } from '../../../support/operators/stage';
import { garbageFor, some, spellingsOf, uuids } from './values';
import { isLongRun } from '../../../support/long-run';

export type Values = Readonly<Record<string, unknown>>;

export interface Field {
  readonly name: string;
  /** Undefined if the test knows none. */
  readonly valid: unknown;
  readonly isChoice?: boolean;
  /** Whether it also takes values that aren't text. */
  readonly isJson?: boolean;
}

/** A page, form, route or command. */
export interface Target {
  readonly name: string;
  readonly fields: readonly Field[];
  /** Whether it may change data. */
  readonly changes: boolean;
  /** Sends a valid request, with these fields replaced. */
  send(values: Values): Promise<Reply>;
}

/** Valid values by the names of fields, for those that bring none. */
export function samplesOf({ ids }: Stage): Values {
  return {
    ...all('from createdAfter', '2020-01-01T08:30:00Z'),
    ...all('until createdBefore', new Date(Date.now() + 86_400_000).toISOString()),
    asOf: new Date().toISOString(),
    ...all('over spreadOver startIn for overlap window newerThan olderThan', '10m'),
    ...all('subject search q text', 'ord_1'),
    ...all('limit perSecond', 5),
    ...all('failed failing active ordered restartAgeBehind', true),
    ...all('deliveryId eventId id', ids.waiting),
    ...all('endpoint lane', ids.failing),
    ids: ids.waiting,
    message: ids.message,
    channel: 'webhooks',
    kind: 'cancel',
    status: 'pending',
    state: 'waiting',
    type: 'order.paid',
    period: '24h',
    day: new Date().toISOString().slice(0, 10),
    url: 'https://hooks.example.com/in',
  };
}

const all = (names: string, value: unknown): Values =>
  Object.fromEntries(names.split(' ').map((name) => [name, value]));

export const choiceNames = new Set(['channel', 'kind', 'status', 'state', 'type', 'period']);

/**
 * Sends spellings and garbage to each field of a target.
 *
 * @param tried the fields of earlier targets. CI spells each name once and only where nothing changes, and tries the
 *   shared filter of lists once
 * @returns what went wrong
 */
export async function faultsOf(
  stage: Stage,
  target: Target,
  known: ReadonlySet<string>,
  tried: Set<string>,
): Promise<string[]> {
  const faults: string[] = [];
  const send = async (name: string, value: unknown, fault?: (reply: Reply) => string | undefined): Promise<Reply> => {
    const values = value === undefined ? {} : { [name]: value };
    let reply = await target.send(values);
    // Refused requests also use up the tenant's limit, which would then answer in place of the field.
    if (reply.status === 429) reply = await stage.restore().then(() => target.send(values));
    if (reply.status >= 500) await sleep(20);
    const logged = stage.logged.splice(0).join('\n').slice(0, 400);
    const problem = reply.status >= 500 ? `status ${reply.status} ${logged}` : (reply.fault ?? fault?.(reply));
    if (problem) faults.push(`${target.name}: ${name} = ${JSON.stringify(value)?.slice(0, 70)}: ${problem}`);
    if (target.changes && reply.status < 400) await stage.restore();
    return reply;
  };
  const hasListFilter = target.fields.some(({ name }) => /ordering-?key$/i.test(name));
  for (const { name, valid, isChoice = false, isJson = false } of target.fields) {
    const label = `${target.name} ${name}`;
    const kind = `${name} ${target.changes} ${hasListFilter}`;
    const isRepeated = tried.has(kind) && !isLongRun;
    tried.add(kind);
    if (isRepeated && hasListFilter) continue;
    for (const value of garbageFor(label, valid, isJson)) await send(name, value);
    const spellings = some(label, spellingsOf(name.replace(/^.*[.:]/, ''), valid, isChoice), 6);
    if (spellings.length === 0 || isRepeated || (target.changes && !isLongRun)) continue;
    // A page may repeat the value as it was typed.
    const resultOf = ({ status, text }: Reply): string => {
      const found = target.changes
        ? []
        : idsIn(text).filter((id) => known.has(id) && !idsIn(String(valid)).includes(id));
      return `status ${status}, ${new Set(found).size} ids`;
    };
    const clean = resultOf(await send(name, valid));
    for (const value of spellings) {
      // Actions on one delivery refuse the id of a message that has several.
      const isFine = (reply: Reply): boolean => resultOf(reply) === clean || reply.text.includes('this message has 3');
      await send(name, value, (reply) => (isFine(reply) ? undefined : `${resultOf(reply)} instead of ${clean}`));
    }
  }
  return faults;
}

export const idsIn = (text: string): string[] => (text.match(uuids) ?? []).map((id) => id.replaceAll(/^msg_|-/g, ''));

/** Like `encodeURIComponent`, which throws for half of a surrogate pair. */
export const encoded = (value: unknown): string => encodeURIComponent(Buffer.from(String(value)).toString());
