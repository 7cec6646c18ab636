import { isDeepStrictEqual } from 'node:util';
import { Injectable } from '@nestjs/common';
import { type DeliveryConditions, DeliveryOperations, type Operation, ReceiverNames } from '../../../operations/src';
import { hasHandlers } from '../../../queue/src';
import { isRecent } from './page-data';
import type { ShownOperation } from './pages/operation-view';
import { conditionsToQuery, receiverPart } from './view/links';
import type { View } from './view/view';

/** The number of bulk operations that stand above a page. The log has all. */
const maxShownOperations = 5;

/** Chooses the bulk operations whose progress or result stands above a page. */
@Injectable()
export class RecentOperations {
  constructor(
    private readonly operations: DeliveryOperations,
    private readonly names: ReceiverNames,
  ) {}

  /**
   * Loads the operations that are running or have just ended.
   *
   * @param shown selects the deliveries that the page is about
   */
  async of(view: View, shown: DeliveryConditions = {}): Promise<ShownOperation[]> {
    const recent = (await this.operations.operationList({})).filter((each) => isRecent(each, view));
    const belonging = recent.filter((each) => isWithin(each.conditions, shown) && !isEmptyHalf(each, recent));
    return this.withReceiverNames(belonging.slice(0, maxShownOperations));
  }

  async withReceiverNames(operations: readonly Operation[]): Promise<ShownOperation[]> {
    const receiverOf = ({ conditions: { channel, lane } }: Operation): { channel: string; lane: string } | undefined =>
      channel && lane ? { channel, lane } : undefined;
    const names = await this.names.of(operations.flatMap((operation) => receiverOf(operation) ?? []));
    return operations.map((operation) => {
      const receiver = receiverOf(operation);
      return receiver ? { ...operation, receiverName: names.named(receiver).name } : operation;
    });
  }
}

/** Whether a page's filter includes what an operation has selected. The status doesn't count, since it has changed. */
function isWithin(selected: DeliveryConditions, shown: DeliveryConditions): boolean {
  // The operation of ticked rows knows only their receiver.
  const wanted = comparable(selected.ids ? receiverPart(shown) : shown);
  const isOfAnyHandlerChannel = selected.handler !== undefined && hasHandlers(shown.channel ?? '');
  const actual = comparable({ ...(isOfAnyHandlerChannel && { channel: shown.channel }), ...selected });
  // An operation doesn't store its customer.
  if (shown.customer !== undefined && !selected.ids) return isDeepStrictEqual(actual, wanted);
  return Object.entries(wanted).every(([name, value]) => actual[name] === value);
}

/** Returns the conditions that tell selections apart, as texts. A handler's name is its lane. */
function comparable(conditions: DeliveryConditions): Record<string, string> {
  const { status: _status, state: _state, customer: _customer, handler, ...others } = conditions;
  return conditionsToQuery({ ...others, lane: handler ?? others.lane });
}

/**
 * Whether an operation is the half of `retry --waiting` that has found nothing, while the other half has found
 * deliveries. That command begins a `send` and a `retry` with the same conditions.
 */
function isEmptyHalf(operation: Operation, recent: readonly Operation[]): boolean {
  const { kind, expected, actor, conditions } = operation;
  if (expected > 0 || (kind !== 'send' && kind !== 'retry')) return false;
  const otherKind = kind === 'send' ? 'retry' : 'send';
  return recent.some(
    (other) =>
      other.kind === otherKind &&
      other.expected > 0 &&
      other.actor === actor &&
      isDeepStrictEqual(other.conditions, conditions),
  );
}
