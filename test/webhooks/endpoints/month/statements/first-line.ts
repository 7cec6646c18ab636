import { type DeliveryOperations, firstLine, type Situation, type SituationKind } from 'nest-deliveries';
import type { Copy } from '../model/copy';
import { Difference, must, mustEqual } from '../model/difference';
import type { Endpoint } from '../model/endpoint';
import type { Model } from '../model/model';
import { day, hour, minute } from '../time';
import {
  blur,
  counted,
  isErrorOf,
  missedSince,
  mustCountFailed,
  mustLieBetween,
  waitingOf,
  wasAccepted,
} from './truth';

interface Known {
  readonly now: number;
  /** Removed ones too, whose messages may still wait. */
  readonly endpoints: readonly Endpoint[];
  readonly copies: readonly Copy[];
  /** The one that the line names. */
  readonly endpoint: Endpoint;
}

type Check = (said: Situation, known: Known) => void;

const acceptedAfter = (endpoint: Endpoint, time: number): boolean =>
  counted(endpoint).some((each) => wasAccepted(each) && each.endedAt > time);

/** Whether something has failed since the last success, with or without a request. */
function mayFail(endpoint: Endpoint): boolean {
  const lastAccepted = counted(endpoint).findLast(wasAccepted)?.endedAt ?? -Infinity;
  return (
    counted(endpoint).some((each) => !wasAccepted(each) && each.endedAt > lastAccepted - blur) ||
    missedSince(endpoint.copies, lastAccepted - blur) > 0
  );
}

const fails: Check = ({ since, error, sameError, waiting, failed }, { endpoint }) => {
  const from = since!.getTime();
  must(!acceptedAfter(endpoint, from + blur), 'It has accepted a message since.');
  const failures = counted(endpoint).filter((each) => !wasAccepted(each) && each.endedAt > from + blur);
  const last = counted(endpoint).filter(({ endedAt }) => endedAt > (failures.at(-1)?.endedAt ?? Infinity) - blur);
  must(!last.length || last.some((each) => isErrorOf(error, each)), 'Its last answer was another.');
  must(!sameError || failures.every((each) => isErrorOf(error, each)), 'It gave other answers, too.');
  mustEqual('Waiting', waiting, waitingOf(endpoint.copies));
  mustLieBetween(
    'Failed',
    failed,
    missedSince(endpoint.copies, from + blur),
    missedSince(endpoint.copies, from - blur),
  );
};

const manyFail: Check = ({ receivers, waiting }, { endpoints }) => {
  const failing = endpoints.filter(mayFail);
  mustLieBetween('Receivers', receivers!.count, 1, failing.length);
  mustLieBetween('Waiting', waiting, 0, waitingOf(failing.flatMap(({ copies }) => copies)));
};

const isBack: Check = ({ receiver, since, until }, { endpoint }) => {
  if (!receiver) return;
  const [from, to] = [since!.getTime(), until!.getTime()];
  must(acceptedAfter(endpoint, to - blur), 'It has accepted nothing since.');
  const during = counted(endpoint).filter(({ endedAt }) => endedAt > from + blur && endedAt < to - blur);
  must(!during.some(wasAccepted), 'It accepted a message in that time.');
};

/** What must be so for each kind of line to be true. The month gives no cause for the other kinds. */
const checks: Partial<Record<SituationKind, Check>> = {
  receiver_fails: fails,
  receiver_refuses: fails,
  most_fail: manyFail,
  long_failing: manyFail,
  receiver_rejects({ title, error, until, waiting }, { endpoint }) {
    must(acceptedAfter(endpoint, until!.getTime() - blur), 'It accepted nothing then.');
    const rejected = endpoint.copies.filter((copy) => {
      const last = endpoint.exchanges.findLast((each) => each.copy === copy);
      return last && isErrorOf(error, last);
    });
    must(rejected.length > 0, 'It has rejected nothing with this status.');
    mustLieBetween(
      'Waiting',
      waiting,
      0,
      waitingOf(title ? rejected.filter(({ message }) => message.type === title) : rejected),
    );
  },
  stuck({ receiver, stuck, blocked, failed }, known) {
    const { copies } = receiver ? known.endpoint : known;
    mustLieBetween('Stuck and blocked', stuck! + blocked!, failed > 0 ? 0 : 1, waitingOf(copies) + failed);
  },
  answers_again(said, known) {
    isBack(said, known);
    if (!said.receiver) return;
    // It leaves out what is due, or waits for its first attempt.
    const waiting = known.endpoint.copies.filter(({ state }) => state === 'waiting');
    const areRetries = waiting.every(({ hasFailed, earliest }) => hasFailed && earliest > known.now);
    mustLieBetween('Waiting', said.waiting, areRetries ? waiting.length : 1, waiting.length);
  },
  recovered(said, known) {
    isBack(said, known);
    const { copies } = said.receiver ? known.endpoint : known;
    mustLieBetween('Failed', said.failed, 1, missedSince(copies, said.since!.getTime() - blur));
  },
  behind({ receiver, waiting }, { endpoint, now }) {
    must(receiver, 'Everything that is due has been sent.');
    must(endpoint.settings.perSecond ?? endpoint.heldUntil > now - minute, 'Nothing slows it down.');
    mustEqual('Waiting', waiting, waitingOf(endpoint.copies));
  },
  disabled({ receivers, failed }, { endpoints, now }) {
    // Also those that are enabled again, and have had no request since.
    const off = endpoints.filter(
      (endpoint) =>
        endpoint.removed ||
        endpoint.copies.some(({ state, isMissed }) => state === 'not_sent' && isMissed) ||
        counted(endpoint).at(-1)?.answer.status === 410,
    );
    mustLieBetween('Receivers', receivers!.count, 1, off.length);
    mustLieBetween(
      'Failed',
      failed,
      1,
      missedSince(
        off.flatMap(({ copies }) => copies),
        now - day,
      ),
    );
  },
  failed({ waiting, failed }, { copies, now }) {
    if (waiting > 0) mustLieBetween('Blocked', waiting, 1, waitingOf(copies));
    else mustEqual('Failed', failed, missedSince(copies, now - day));
  },
  fine({ waiting, failed, lastHour }, { endpoints, copies, now }) {
    mustEqual('Waiting', waiting, waitingOf(copies));
    mustCountFailed('Failed', failed, copies, now);
    mustEqual('Failed in the last day', missedSince(copies, now - day), 0);
    const accepted = endpoints.flatMap(({ exchanges }) => exchanges.filter(wasAccepted));
    const least = accepted.filter(({ endedAt }) => endedAt > now - hour + 2 * blur).length;
    must(lastHour!.delivered >= least, `At least ${least} were delivered in the last hour.`);
  },
  nothing_yet: (_, { copies }) => mustEqual('Messages', copies.length, 0),
};

/** An endpoint that has been down for minutes, and for which messages wait, must be mentioned. */
function checkNothingIsHidden(all: readonly Situation[], endpoints: readonly Endpoint[], now: number): void {
  const down = endpoints.filter((endpoint) => {
    const lastAccepted = counted(endpoint).findLast(wasAccepted)?.endedAt ?? -Infinity;
    const failures = counted(endpoint).filter(({ endedAt }) => endedAt > lastAccepted + blur);
    // The dashboard learns that an endpoint is enabled again from its next request.
    const lastRequest = counted(endpoint).at(-1)?.endedAt ?? -Infinity;
    const wasOff = endpoint.copies.some(
      ({ state, isMissed, endedAt }) => state === 'not_sent' && isMissed && endedAt >= lastRequest,
    );
    const isOn = !endpoint.disabled && !endpoint.removed && !wasOff;
    return isOn && failures.length >= 3 && failures[0]!.endedAt < now - 2 * blur && waitingOf(endpoint.copies) > 0;
  });
  const unnamed = down.filter(({ id }) => !all.some(({ receiver }) => receiver?.lane === id));
  const inGroups = all.filter(({ kind }) => ['most_fail', 'long_failing', 'stuck'].includes(kind));
  const room = inGroups.reduce((sum, { receivers }) => sum + (receivers?.count ?? 0), 0);
  must(unnamed.length <= room, `${unnamed.length} endpoints are down, and the first line counts ${room} of them.`);
}

interface Checked {
  readonly kind: SituationKind | 'totals';
  readonly difference: string | undefined;
}

function differenceOf(check: () => void): string | undefined {
  try {
    check();
    return undefined;
  } catch (error) {
    if (error instanceof Difference) return error.message;
    throw error;
  }
}

/** Compares the dashboard's first line, the problems below it, and its totals. */
export async function checkFirstLine(model: Model, operations: DeliveryOperations, now: number): Promise<Checked[]> {
  const customers = model.customers.filter(({ forgotten }) => !forgotten);
  const endpoints = customers.flatMap(({ allEndpoints }) => allEndpoints);
  const copies = customers.flatMap((customer) => customer.copies());
  const situation = await operations.situation();
  const all = [situation, ...situation.further];
  const lines = all.map((said) => {
    const endpoint = endpoints.find(({ id }) => id === said.receiver?.lane)!;
    const why = differenceOf(() => {
      must(!said.receiver || endpoint, 'There is no such endpoint.');
      must(checks[said.kind], 'Nothing in the month causes this.');
      checks[said.kind]!(said, { now, endpoints, copies, endpoint });
    });
    const line = firstLine(said).map((part) => (part instanceof Date ? part.toISOString() : part));
    const owner = customers.find(({ allEndpoints }) => allEndpoints.includes(endpoint));
    const steps = owner?.history.slice(-Number(process.env.MONTH_HISTORY ?? 15)) ?? [];
    const about = owner ? `, about ${endpoint.name}` : '';
    return { kind: said.kind, difference: why && [`"${line.join('')}"${about}`, ...steps, `✕ ${why}`].join('\n    ') };
  });
  const { waiting, failed } = (await operations.channelStates()).find(({ channel }) => channel === 'webhooks')!;
  const difference = differenceOf(() => {
    checkNothingIsHidden(all, endpoints, now);
    mustEqual("The channel's waiting messages", waiting, waitingOf(copies));
    mustCountFailed("The channel's failed messages", failed, copies, now);
  });
  return [...lines, { kind: 'totals', difference }];
}
