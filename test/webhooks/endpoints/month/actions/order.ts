import { WebhookStateError } from 'nest-deliveries/webhooks';
import type { Copy } from '../model/copy';
import { must } from '../model/difference';
import { subjects } from '../environment/application';
import type { Action, Turn } from './action';
import { newContent, publish } from './publishing';

const waiting = ({ endpoint }: Turn): Copy[] => endpoint.copies.filter(({ waitsFor }) => waitsFor);

const skippable = ({ endpoint }: Turn): Copy[] =>
  endpoint.copies.filter(({ holdsPlace, inFlight }) => holdsPlace && !inFlight);

const toggle: Action = {
  name: 'turn order on or off',
  weight: (turn) => (waiting(turn).length > 0 ? 6 : turn.endpoint.settings.ordered ? 0.5 : 2),
  async play({ world, own, endpoint, say }) {
    const ordered = !endpoint.settings.ordered;
    say(`turns order ${ordered ? 'on' : 'off'} for ${endpoint.name}`);
    await own.update(endpoint.id, { ordered });
    endpoint.setOrdered(ordered, world.clock.now);
  },
};

const publishAboutOne: Action = {
  name: 'publish several about one subject',
  weight: ({ endpoint }) => (!endpoint.settings.ordered ? 0 : endpoint.failingSince === undefined ? 8 : 25),
  async play(turn) {
    const subject = turn.dice.pick(subjects);
    for (let left = turn.dice.between(2, 4); left > 0; left -= 1) await publish(turn, { ...newContent(turn), subject });
  },
};

const skip: Action = {
  name: 'click Skip',
  weight: (turn) => (waiting(turn).length > 0 ? 15 : skippable(turn).length > 0 ? 2 : 0),
  async play(turn) {
    const { world, dice, own, endpoint, say } = turn;
    const copy = dice.weighted(skippable(turn), ({ blocks }) => (blocks > 0 ? 10 : 1));
    say(`skips ${copy.name}, whose state is ${copy.state}`);
    await own.skip(copy.message.id, endpoint.id);
    copy.skip(world.clock.now);
  },
};

const resendTooEarly: Action = {
  name: 'resend a message that waits for another',
  weight: (turn) => (waiting(turn).length > 0 ? 3 : 0),
  async play(turn) {
    const copy = turn.dice.pick(waiting(turn));
    turn.say(`tries to resend ${copy.name}, which waits for ${copy.waitsFor!.name}`);
    const result = await turn.own.resend(copy.message.id, turn.endpoint.id).catch((error: unknown) => error);
    must(result instanceof WebhookStateError, 'It was not refused.');
  },
};

export const orderActions: readonly Action[] = [toggle, publishAboutOne, skip, resendTooEarly];
