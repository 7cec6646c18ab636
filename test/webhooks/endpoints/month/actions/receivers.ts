import { broken, gone, working } from '../model/answers';
import { second } from '../time';
import type { Action, Turn } from './action';
import { changeUrl, endpointActions } from './endpoints';
import { orderActions } from './order';
import { newContent, publish, publishOne } from './publishing';
import { resend, sendTest } from './resending';

const receiverOf = ({ world, endpoint }: Turn) => world.receiverAt(endpoint.settings.url);
const works = (turn: Turn): boolean => working.includes(receiverOf(turn).behaviour);

function behave(turn: Turn, choices: typeof working): void {
  const behaviour = (receiverOf(turn).behaviour = turn.dice.pick(choices));
  turn.say(`from now on, the receiver of ${turn.endpoint.name} ${behaviour.name}`);
}

const breakDown: Action = {
  name: 'break the receiver',
  weight: (turn) => (works(turn) ? 7 : 1),
  async play(turn) {
    behave(turn, broken);
    await publish(turn, newContent(turn));
  },
};

const recover: Action = {
  name: 'repair the receiver',
  weight: (turn) => (works(turn) ? 0 : 10),
  async play(turn) {
    behave(turn, working);
    if (turn.dice.chance(0.5)) await publish(turn, newContent(turn));
  },
};

/** What can happen while a request waits for its answer. */
const meanwhile = [
  ...endpointActions,
  ...orderActions,
  changeUrl,
  changeUrl,
  publishOne,
  recover,
  recover,
  recover,
  sendTest,
  resend,
];

const answerLate: Action = {
  name: 'answer late',
  weight: (turn) => (turn.endpoint.disabled ? 0 : works(turn) ? 5 : 14),
  async play(turn) {
    const { world, dice, customer, endpoint } = turn;
    const receiver = receiverOf(turn);
    const content = newContent(turn);
    const behaviour = dice.pick([receiver.behaviour, gone, dice.pick(broken)]);
    await publish(turn, content);
    const answer = await world.traffic.sendDueAndHold(receiver);
    if (!answer) return;
    try {
      for (let left = dice.between(1, 3); left > 0 && !endpoint.removed && !customer.difference; left -= 1) {
        await world.traffic.passTo(world.clock.now + second);
        await turn.playOneOf(meanwhile);
      }
    } finally {
      turn.say('the late answer comes');
      await answer(behaviour.answer(content.type, world.clock.now));
    }
  },
};

export const receiverActions: readonly Action[] = [breakDown, recover, answerLate];
