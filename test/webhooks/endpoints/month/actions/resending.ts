import { rejecting, working } from '../model/answers';
import type { Copy } from '../model/copy';
import { keep } from '../model/customer';
import { mustEqual } from '../model/difference';
import { day, second } from '../time';
import { example, publishedTypes } from '../environment/application';
import type { Action, Turn } from './action';

export const sendTest: Action = {
  name: 'send a test',
  weight: ({ endpoint }) => (endpoint.disabled ? 0 : endpoint.failingSince === undefined ? 3 : 10),
  async play({ world, dice, customer, own, endpoint, say }) {
    const type = dice.chance(0.5) ? dice.pick(publishedTypes) : undefined;
    const { messageId } = await own.sendTest(endpoint.id, type);
    const content = { type: type ?? 'webhook.test', data: type ? example : { test: true }, isTest: true };
    say(
      `sends ${customer.add(messageId, content, [endpoint], world.clock.now).name} to ${endpoint.name}: ${content.type}`,
    );
  },
};

function resendable({ world, endpoint }: Turn): Copy[] {
  if (endpoint.disabled) return [];
  return endpoint.copies.filter(
    ({ inFlight, waitsFor, message }) => !inFlight && !waitsFor && message.publishedAt > world.clock.now - keep + day,
  );
}

const isWaiting = ({ state }: Copy): boolean => state === 'waiting';

export const resend: Action = {
  name: 'click Resend',
  weight: (turn) => (resendable(turn).some(isWaiting) ? 10 : resendable(turn).length > 0 ? 4 : 0),
  async play(turn) {
    const { world, dice, customer, own, endpoint, say } = turn;
    const copy = dice.weighted(resendable(turn), ({ state }) => (state === 'accepted' ? 1 : 5));
    for (let clicks = dice.pick([1, 1, 1, 1, 2, 3, 4, 10]); clicks > 0; clicks -= 1) {
      say(`clicks Resend for ${copy.name}, whose state is ${copy.state}`);
      copy.resend(world.clock.now, true);
      await world.traffic.during(own.resend(copy.message.id, endpoint.id));
      await world.traffic.sendDue();
      await world.traffic.passTo(world.clock.now + 3 * second);
      if (endpoint.disabled || customer.difference) return;
    }
  },
};

/** Those of the last four weeks: clean-up may have deleted older ones. */
function missed({ world, endpoint }: Turn): { from: Date; copies: Copy[] } {
  const from = world.clock.now - 28 * day;
  const copies = endpoint.copies.filter(
    ({ shownState, endedAt, isMissed }) => isMissed && shownState === 'failed' && endedAt >= from,
  );
  return { from: new Date(from), copies };
}

export const resendFailed: Action = {
  name: 'resend what failed',
  weight: (turn) => (turn.endpoint.disabled ? 0 : Math.min(30, 6 * missed(turn).copies.length)),
  async play(turn) {
    const { world, dice, customer, own, endpoint, say } = turn;
    const { from, copies } = missed(turn);
    const receiver = world.receiverAt(endpoint.settings.url);
    // People resend after they have worked on their receiver, not always with success.
    if (dice.chance(0.5)) receiver.behaviour = dice.pick([...rejecting, working[0]!]);
    const { behaviour } = receiver;
    say(`resends the ${copies.length} failed messages of ${endpoint.name}, which ${behaviour.name}`);
    const { count, asOf } = await own.countFailed(endpoint.id, { from });
    mustEqual('The count of failed messages', count, copies.length);
    for (const copy of copies) copy.offered = true;
    mustEqual('The count of resent messages', (await own.resendFailed(endpoint.id, { from, asOf })).count, count);
    await world.traffic.finishOperations();
    // Only an outage may stop it. A receiver that rejects some messages gets all others.
    const mayStop = ![...working, ...rejecting].includes(behaviour);
    for (const copy of copies.filter(({ offered }) => offered && !customer.difference)) {
      copy.offered = false;
      const { endpoints } = await own.message(copy.message.id);
      const isTaken = endpoints.some(({ endpointId, state }) => endpointId === endpoint.id && state === 'waiting');
      if (isTaken || !mayStop) copy.resend(world.clock.now);
    }
  },
};
