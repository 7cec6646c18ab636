import type { DeliveryOperations } from 'nest-deliveries';
import type { EndpointCondition, EndpointLabel, TenantWebhooks } from 'nest-deliveries/webhooks';
import type { Copy } from '../model/copy';
import { type Customer, keep } from '../model/customer';
import { must, mustEqual } from '../model/difference';
import type { Endpoint, Exchange } from '../model/endpoint';
import { day, minute } from '../time';
import { blur, counted, mustCountFailed, waitingOf, wasAccepted } from './truth';

/** How long after its last attempt the clean-up forgets a receiver's health. */
const idleReceiverKeepMs = 30 * day;

interface Known {
  readonly endpoint: Endpoint;
  /** Without failures that a person caused, and without what a crash has lost. */
  readonly logged: readonly Exchange[];
  /** Whether the log of attempts has neither a gap nor been cleaned up. */
  readonly isComplete: boolean;
  readonly now: number;
}

const wanted = (copies: readonly Copy[]): Copy[] => copies.filter((copy) => copy.isWanted && !copy.wasAccepted);

const lastOf = (logged: readonly Exchange[]): Exchange | undefined =>
  logged.toSorted((a, b) => a.startedAt - b.startedAt).at(-1);

/** An answer that came late overlaps others, and either may count as the last. */
const acceptedLast = ({ logged }: Known): boolean =>
  logged.some(
    (one) => wasAccepted(one) && logged.every((each) => wasAccepted(each) || each.startedAt <= one.endedAt + blur),
  );

/** What must be so for a label to be true. */
const meanings: Record<EndpointLabel, (known: Known, shown: EndpointCondition) => boolean> = {
  disabled: ({ endpoint }) => endpoint.disabled !== undefined,
  failing: ({ endpoint }) => endpoint.failingSince !== undefined,
  rejecting: (_, { rejected }) => rejected.length > 0,
  blocked: ({ endpoint: { copies } }, { blocked }) => blocked! > 0 && blocked! <= waitingOf(copies),
  behind: ({ endpoint: { copies }, now }) =>
    copies.some(({ state, message }) => state === 'waiting' && message.publishedAt < now - minute / 2),
  working: (known) => known.endpoint.failingSince === undefined && acceptedLast(known),
  unconfirmed: ({ endpoint, isComplete }) => {
    const last = lastOf(endpoint.exchanges);
    return endpoint.failingSince === undefined && !(isComplete && last && wasAccepted(last));
  },
  nothing_sent: ({ endpoint, isComplete }) =>
    waitingOf(wanted(endpoint.copies)) === 0 && !(isComplete && endpoint.exchanges.length > 0),
};

function checkCondition(endpoint: Endpoint, shown: EndpointCondition, now: number): void {
  const { name, exchanges, copies } = endpoint;
  const logged = exchanges.filter(
    (each) => !each.isLost && (wasAccepted(each) || !(each.isAskedFor || each.copy.message.isTest)),
  );
  const isComplete = exchanges.every(({ isLost, copy }) => !isLost && copy.message.publishedAt > now - keep + day);
  must(!endpoint.disabled || shown.label === 'disabled', `${name} is disabled, and its label is "${shown.label}".`);
  must(
    meanings[shown.label]({ endpoint, logged, isComplete, now }, shown),
    `The label "${shown.label}" of ${name} is false.`,
  );
  for (const { type, status, messages } of shown.rejected) {
    const ofType = exchanges.filter((each) => !each.isLost && each.copy.message.type === type);
    const refused = ofType.filter(({ answer }) => answer.status === status);
    must(
      new Set(refused.map(({ copy }) => copy)).size >= messages,
      `${name} has not rejected ${messages} ${type} with ${status}.`,
    );
    must(
      !wasAccepted(lastOf(ofType.filter((each) => wasAccepted(each) || refused.includes(each)))!),
      `${name} accepts ${type} again.`,
    );
    must(
      logged.some((each) => wasAccepted(each) && each.copy.message.type !== type),
      `${name} accepts no other type than ${type}.`,
    );
  }
  mustEqual(`The waiting messages of ${name} in the portal`, shown.waiting, waitingOf(wanted(copies)));
  mustCountFailed(`The failed messages of ${name} in the portal`, shown.failed, wanted(copies), now);
}

async function checkReceiver(endpoint: Endpoint, operations: DeliveryOperations, now: number): Promise<void> {
  const { name, id, copies } = endpoint;
  const shown = await operations.receiver({ channel: 'webhooks', lane: id });
  mustEqual(`The waiting messages of ${name} in the dashboard`, shown.waiting, waitingOf(copies));
  mustCountFailed(`The failed messages of ${name} in the dashboard`, shown.failed, copies, now);
  const lastAccepted = counted(endpoint).findLast(wasAccepted)?.endedAt ?? -Infinity;
  const last = counted(endpoint).at(-1);
  const mayBeForgotten = last !== undefined && last.endedAt < now - idleReceiverKeepMs + blur;
  if (mayBeForgotten && shown.lastFailureAt === null && shown.failingSince === null) return;
  if (shown.failingSince) {
    must(lastAccepted < shown.failingSince.getTime() + blur, `The dashboard says that ${name} fails.`);
  } else must(!last || last.endedAt < lastAccepted + blur, `The dashboard says that ${name} works.`);
}

/**
 * Compares the label and the counts of each endpoint, as its customer and operators see them.
 *
 * @returns the labels
 */
export async function checkEndpoints(
  customer: Customer,
  own: TenantWebhooks,
  operations: DeliveryOperations,
  now: number,
): Promise<EndpointLabel[]> {
  const { items } = await own.endpoints();
  for (const endpoint of customer.endpoints) {
    checkCondition(endpoint, items.find(({ id }) => id === endpoint.id)!.condition, now);
    await checkReceiver(endpoint, operations, now);
  }
  return items.map(({ condition }) => condition.label);
}
