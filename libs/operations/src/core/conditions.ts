import { closest } from 'fastest-levenshtein';
import { type Duration, type FieldKinds, type ReadFieldsOptions } from '../../../options/src';
import {
  type DeliveryStatus,
  deliveryStatuses,
  hasHandlers,
  InvalidRequestError,
  type PendingState,
  pendingStates,
} from '../../../queue/src';
import { read } from './read';

const uuidPattern = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

/**
 * Whether a value is a UUID of any version. Rows can be inserted with SQL, so this must accept the versions that
 * PostgreSQL accepts and the package `uuid` refuses.
 */
export const isUuid = (value: unknown): value is string => typeof value === 'string' && uuidPattern.test(value);

/**
 * Checks that a request is an object with only known keys.
 *
 * @throws InvalidRequestError that suggests the closest known key
 */
export function refuseUnknownKeys(input: object, known: readonly string[]): void {
  if (typeof input !== 'object' || input === null) throw new InvalidRequestError('the request', 'must be an object');
  const unknown = Object.keys(input).find((key) => !known.includes(key));
  if (unknown === undefined) return;
  if (known.length === 0) throw new InvalidRequestError(unknown, 'is not known here');
  const rule = `is unknown; the nearest is ${closest(unknown, known)}. Known are ${known.join(', ')}`;
  throw new InvalidRequestError(unknown, rule);
}

/**
 * Validates the `limit` of a request, which must be from 1 to `maxLimit`, and applies its default.
 *
 * @throws InvalidRequestError
 */
export function checkLimit(limit: unknown, defaultLimit: number, maxLimit: number): number {
  return limit === undefined ? defaultLimit : read.wholeNumber(limit, 'limit', 1, maxLimit);
}

/** Position in a list: the last row of the previous page, with its creation time in µs since 1970. */
export interface Cursor {
  readonly us: string;
  readonly id: string;
  /** Whether the list is ordered by id only. */
  readonly walked?: boolean;
  /** The row's event, if the list is ordered by event, as that of a subject is. */
  readonly eventId?: string | undefined;
}

/** Serialises a cursor as the `next` of a page. */
export const formatCursor = ({ us, id, walked, eventId }: Cursor): string =>
  [us, id, eventId ?? (walked ? 'walked' : [])].flat().join('_');

/** A cursor before every row, for use as the `after` of a list's first page. */
export const listStart = formatCursor({ us: '99999999999999999', id: 'ffffffff-ffff-ffff-ffff-ffffffffffff' });

/**
 * Parses the `after` of a request into a cursor. Returns undefined for the first page.
 *
 * @throws InvalidRequestError
 */
export function readCursor(after: unknown): Cursor | undefined {
  if (after === undefined) return undefined;
  const [us, id, ...rest] = typeof after === 'string' ? after.split('_') : [];
  const order = rest.join('_');
  const eventId = isUuid(order) ? order : undefined;
  const walked = order === 'walked' || eventId !== undefined;
  // PostgreSQL's times begin 2 * 10^17 µs before 1970.
  if (us !== undefined && /^(\d{1,18}|-\d{1,17})$/.test(us) && isUuid(id) && (walked || rest.length === 0)) {
    return { us, id, walked, ...(eventId && { eventId }) };
  }
  throw new InvalidRequestError('after', 'must be the `next` of another page');
}

/**
 * Validates an optional `Date` of a request. Returns null for `undefined`.
 *
 * @throws InvalidRequestError
 */
export function optionalInstant(value: unknown, path: string): Date | null {
  if (value === undefined) return null;
  return value instanceof Date ? read.time(value, path) : read.refuse(path, 'must be a valid Date');
}

/**
 * Validates and returns the `actor` option: the name of the user for the audit trail.
 *
 * @throws InvalidRequestError
 */
export function readActor(options: { readonly actor: string }): string {
  const { actor } = Object(options) as { actor?: unknown };
  const rule = 'must be the name of the user, in 1 to 200 characters';
  if (typeof actor !== 'string' || actor.length < 1 || actor.length > 200) throw new InvalidRequestError('actor', rule);
  return read.text(actor, 'actor');
}

/**
 * Refuses a condition of a change that is present, but `undefined`. Ignoring a missing id would turn the change of one
 * customer's deliveries into a change of everyone's.
 *
 * @throws InvalidRequestError
 */
export function refuseUndefined(conditions: object, names: readonly string[]): void {
  const name = names.find((each) => each in conditions && Reflect.get(conditions, each) === undefined);
  if (name === undefined) return;
  throw new InvalidRequestError(name, 'must not be undefined. Pass a value, or leave the key out to select more');
}

/**
 * Validates an optional string of a request. Returns null for `undefined`.
 *
 * @throws InvalidRequestError
 */
export function optionalText(value: unknown, path: string): string | null {
  return value === undefined ? null : read.text(value, path);
}

/**
 * Validates an optional boolean of a request. Returns false for `undefined`.
 *
 * @throws InvalidRequestError
 */
export function optionalFlag(value: unknown, path: string): boolean {
  return value !== undefined && read.flag(value, path);
}

/**
 * Validates an optional duration of a request, and returns it in ms. Returns null for `undefined`.
 *
 * @throws InvalidRequestError
 */
export function optionalDuration(value: unknown, path: string): number | null {
  return value === undefined ? null : read.duration(value, path);
}

/**
 * The key of an internal condition that selects deliveries by the tenant of their lane. It is a symbol, so it is not
 * stored with an operation, where it would outlive the tenant.
 */
export const ofTenant = Symbol('tenant');

/** The key of an internal condition that a channel's library writes in SQL. Its value is a {@link ConditionSql}. */
export const matchesSql = Symbol('SQL condition');

/** Returns an SQL condition on the delivery `d`. `add` adds a parameter of a type, and returns its placeholder. */
export type ConditionSql = (add: (value: unknown, type: string) => string) => string;

/** The value of the condition `place` that selects errors that were not thrown, and so have no place in the code. */
export const noPlace = 'none';

/** Selects deliveries. They must match all conditions. */
export interface DeliveryConditions {
  readonly status?: DeliveryStatus;
  /** Selects pending deliveries in this state, or in one of these. */
  readonly state?: PendingState | readonly PendingState[];
  /** Name of a handler of any application, also of an email handler or a handler of the inbox. */
  readonly handler?: string;
  /**
   * A subject of the event or of the delivery, exactly. It doesn't select what handlers have recorded in turn, or the
   * webhooks of `publish`, which have no event.
   */
  readonly subject?: string;
  /** What the option `tenant` of the handler has returned, or the group of a queued email. */
  readonly tenant?: string;
  /** Name of the channel. */
  readonly channel?: string;
  readonly lane?: string;
  readonly orderingKey?: string;
  readonly destination?: string;
  /** Kind of the last error, such as `503` or `timeout`. */
  readonly error?: string;
  /** Where the last error was thrown, as in `attemptRows`; `'none'` if it was not thrown. */
  readonly place?: string;
  /**
   * A value in the recipient, such as the id of a customer, or the `tenant` of a handler's delivery. It selects no
   * webhooks: pass their customer as `lane`.
   */
  readonly customer?: string;
  /** Ended at or after this instant; for pending deliveries, last attempted then. */
  readonly from?: Date;
  /** Ended before this instant; for pending deliveries, last attempted then. */
  readonly until?: Date;
  /** Created at or after this instant. */
  readonly createdAfter?: Date;
  /** Created before this instant. */
  readonly createdBefore?: Date;
  /** Created at least this long ago. */
  readonly olderThan?: Duration;
  /** Created at most this long ago. */
  readonly newerThan?: Duration;
  /**
   * Id of an event. Selects its deliveries, and those of all events that handlers have recorded as a result, to any
   * depth.
   */
  readonly eventId?: string;
  /** Ids of deliveries, at most 1,000. */
  readonly ids?: readonly string[];
}

/** How the API, the command line and the dashboard describe a condition. */
export interface ConditionText {
  readonly label: string;
  /** Completes "deliveries …". */
  readonly description: string;
  /** The kind of value, as in the usage of a command. */
  readonly value: string;
  readonly example?: string;
  readonly choices?: readonly string[];
}

/** The kind of value and the example that all conditions with a time share. */
const instantValueText = { value: 'instant', example: '2026-03-01T08:30:00Z' } as const;

/** The label and help text of each delivery condition, for the API, the command line and the dashboard. */
export const conditionTexts: Readonly<Record<keyof DeliveryConditions, ConditionText>> = {
  status: { label: 'Status', description: 'with this status', value: 'status', choices: deliveryStatuses },
  state: {
    label: 'State',
    description: 'that are pending in one of these states, separated by commas',
    value: 'states',
    choices: pendingStates,
  },
  handler: { label: 'Handler', description: 'of this handler', value: 'name' },
  subject: { label: 'Subject', description: 'of the events with exactly this subject', value: 'text' },
  tenant: { label: 'Tenant', description: 'whose handler has given them this tenant', value: 'text' },
  channel: { label: 'Channel', description: 'of this channel', value: 'name' },
  lane: { label: 'Lane', description: 'of this lane', value: 'lane' },
  orderingKey: { label: 'Ordering key', description: 'with this ordering key', value: 'key' },
  destination: { label: 'Destination', description: 'to this destination', value: 'text' },
  error: { label: 'Last error', description: 'with this last error', value: 'kind', example: '503' },
  place: { label: 'Thrown in', description: 'whose last error was thrown here, or none', value: 'place' },
  customer: {
    label: 'Customer',
    description: 'with this value in their recipient, or as the tenant of their handler. For webhooks, use lane',
    value: 'text',
  },
  from: {
    label: 'From',
    description: 'that ended, or were last attempted, at this time or later',
    ...instantValueText,
  },
  until: { label: 'Until', description: 'that ended, or were last attempted, before this time', ...instantValueText },
  createdAfter: { label: 'Created from', description: 'created at this time or later', ...instantValueText },
  createdBefore: { label: 'Created before', description: 'created before this time', ...instantValueText },
  olderThan: { label: 'Older than', description: 'created at least this long ago', value: 'duration', example: '1h' },
  newerThan: { label: 'Newer than', description: 'created at most this long ago', value: 'duration', example: '7d' },
  eventId: { label: 'Event id', description: 'of this event, or of the events that followed from it', value: 'id' },
  ids: { label: 'Selected', description: 'with one of these ids, separated by commas', value: 'ids' },
};

export const conditionNames = Object.keys(conditionTexts) as (keyof DeliveryConditions)[];

/** Returns the kind of field as which a condition's value is parsed. */
const toFieldKind = ({ value, choices }: ConditionText): FieldKinds[string] => {
  if (choices) return value === 'states' ? { someOf: choices } : choices;
  if (value === 'instant') return 'time';
  return value === 'ids' ? 'ids' : 'text';
};

/** How `read.fields` parses each delivery condition. Durations stay text, so that pages can show them. */
export const conditionKinds: FieldKinds = Object.fromEntries(
  conditionNames.map((name) => [name, toFieldKind(conditionTexts[name])]),
);

/** Whether the name is that of a condition with a `Date`. */
export const isInstant = (name: string): boolean => conditionKinds[name] === 'time';

/**
 * Reads conditions from a query, a form, a body or flags.
 *
 * @throws InvalidRequestError
 */
export const readConditions = (input: unknown, options?: ReadFieldsOptions): DeliveryConditions =>
  read.fields(input, conditionKinds, options) as DeliveryConditions;

/** Whether only deliveries of handlers can match. */
export const selectsHandlers = ({ handler, channel = '' }: DeliveryConditions): boolean =>
  handler !== undefined || hasHandlers(channel);

/**
 * The lists of states that appear in a situation's `messages`. Programs copy these conditions and set another status,
 * or retry them without one. Such a list is then ignored instead of refused.
 */
const situationStateLists = ['running,due,retrying', 'running,due'];

/**
 * Returns the condition `state` as a list. Undefined if it is missing, or is overridden by another status.
 *
 * @throws InvalidRequestError
 */
export function selectedStates(
  conditions: DeliveryConditions,
  kind?: keyof typeof changeableStatuses,
): PendingState[] | undefined {
  const { state, channel } = conditions;
  const defaultStatus = kind === 'retry' && channel !== undefined ? 'failed' : 'pending';
  const { status = defaultStatus } = conditions;
  if (state === undefined) return undefined;
  const states = [read.someOf(state, 'state', pendingStates)].flat();
  return status !== 'pending' && situationStateLists.includes(states.join()) ? undefined : states;
}

/**
 * Validates the names and values of delivery conditions.
 *
 * @throws InvalidRequestError
 */
export function checkConditions(conditions: DeliveryConditions): void {
  refuseUnknownKeys(conditions, conditionNames);
  const { status, ids } = conditions;
  if (status !== undefined && !deliveryStatuses.includes(status)) {
    throw new InvalidRequestError('status', `must be one of ${deliveryStatuses.join(', ')}`);
  }
  if (selectedStates(conditions) && status !== undefined && status !== 'pending') {
    throw new InvalidRequestError(
      'state',
      `must be left out with the status ${status}: only pending deliveries have a state`,
    );
  }
  if (ids !== undefined && !(Array.isArray(ids) && ids.length <= 1_000 && ids.every(isUuid))) {
    throw new InvalidRequestError('ids', 'must be a list of at most 1000 ids of deliveries');
  }
  for (const name of [
    'handler',
    'subject',
    'tenant',
    'channel',
    'lane',
    'orderingKey',
    'destination',
    'error',
    'place',
    'customer',
  ] as const) {
    optionalText(conditions[name], name);
  }
  if (conditions.tenant !== undefined && conditions.channel !== undefined && !hasHandlers(conditions.channel)) {
    throw new InvalidRequestError('tenant', 'cannot be combined with a channel that has no handlers. Use lane there');
  }
  for (const name of ['from', 'until', 'createdAfter', 'createdBefore'] as const) {
    optionalInstant(conditions[name], name);
  }
  read.span(conditions.from, conditions.until);
  read.span(conditions.createdAfter, conditions.createdBefore, ['createdAfter', 'createdBefore']);
  for (const name of ['newerThan', 'olderThan'] as const) optionalDuration(conditions[name], name);
}

/** Statuses that each operation can change. */
const changeableStatuses = {
  retry: ['failed', 'cancelled'],
  send: ['pending'],
  cancel: ['pending', 'failed'],
} as const;

/**
 * Checks the conditions of an operation on many. At least one is required, to avoid changing all deliveries by
 * accident.
 *
 * @throws InvalidRequestError
 */
export function requireConditions(conditions: DeliveryConditions, kind: keyof typeof changeableStatuses): void {
  refuseUnknownKeys(conditions, conditionNames);
  refuseUndefined(conditions, conditionNames);
  if (!Object.hasOwn(changeableStatuses, kind)) {
    throw new InvalidRequestError('operation', `must be one of ${Object.keys(changeableStatuses).join(', ')}`);
  }
  const states: readonly unknown[] = changeableStatuses[kind];
  if (conditions.status !== undefined && !states.includes(conditions.status)) {
    throw new InvalidRequestError(
      'status',
      `must be ${states.join(' or ')}: only those can be ${pastParticiples[kind]}`,
    );
  }
  const pending = selectedStates(conditions, kind);
  if (pending && kind === 'retry') {
    throw new InvalidRequestError(
      'state',
      'must be left out, because pending deliveries cannot be retried. Send them now instead',
    );
  }
  if (pending?.includes('scheduled') && kind === 'send') {
    throw new InvalidRequestError(
      'state',
      'must not be scheduled: those keep their time, unless you send one by its id',
    );
  }
  if (Object.keys(conditions).length > 0) return;
  throw new InvalidRequestError('conditions', `must select deliveries by at least one of ${conditionNames.join(', ')}`);
}

/** The past participle of each kind of operation, for error messages. */
const pastParticiples = { retry: 'retried', send: 'sent now', cancel: 'cancelled' } as const;
