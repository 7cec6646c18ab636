import { type Published, WebhookInputError, WebhookKeyError } from 'nest-deliveries/webhooks';
import { DataSource } from 'typeorm';
import { type Content, keep } from '../model/customer';
import { must, mustEqual } from '../model/difference';
import { day } from '../time';
import { publishedTypes, subjects } from '../environment/application';
import type { Action, Turn } from './action';

/** Mostly an event that the endpoint of this turn subscribes to. */
export function newContent({ dice, endpoint }: Turn): Content {
  const subscribed = publishedTypes.filter((type) => endpoint.subscribesTo(type));
  const number = dice.between(1, 1e9);
  const key = dice.chance(0.5) ? `ord_${number}/paid` : undefined;
  const type = dice.pick(dice.chance(0.9) ? subscribed : publishedTypes);
  return { type, data: { number }, key, subject: dice.chance(0.6) ? dice.pick(subjects) : undefined };
}

const call = (
  { world, customer }: Turn,
  tx: Parameters<Turn['world']['app']['webhooks']['publish']>[0],
  content: Content,
) => world.app.webhooks.publish(tx, { tenant: customer.name, ...content });

/** Runs a transaction of the application with `pg`. */
async function transaction<T>({ world }: Turn, work: () => Promise<T>, end = 'COMMIT'): Promise<T> {
  await world.client.query('BEGIN');
  try {
    return await work();
  } finally {
    const { command } = await world.client.query(end);
    mustEqual('The end of the transaction', command, end);
  }
}

function committed({ world, customer, say }: Turn, content: Content, { id, duplicate }: Published): void {
  const endpoints = customer.subscribers(content.type);
  const expected = { stored: endpoints.length > 0, duplicate: false };
  mustEqual(`The result of publishing ${content.type}`, { stored: id !== undefined, duplicate }, expected);
  const name =
    id === undefined ? 'an event without subscribers' : customer.add(id, content, endpoints, world.clock.now).name;
  say(`the application publishes ${name}: ${content.type}`);
}

/** @param arrives what receivers must get, if that differs from `content` */
export async function publish(turn: Turn, content: Content, arrives = content): Promise<void> {
  const { world, dice } = turn;
  const published = dice.chance(0.5)
    ? await transaction(turn, () => call(turn, world.client, content))
    : await world.app.module.get(DataSource).transaction((tx) => call(turn, tx, content));
  committed(turn, arrives, published);
  await world.clock.tick();
}

export const publishOne: Action = {
  name: 'publish',
  weight: () => 15,
  play: (turn) => publish(turn, newContent(turn)),
};

const publishMany: Action = {
  name: 'publish many',
  weight: ({ endpoint }) => (endpoint.disabled || endpoint.settings.perSecond ? 4 : 0.3),
  async play(turn) {
    const count = turn.endpoint.settings.perSecond ? 7 : turn.dice.between(3, 6);
    for (let n = 0; n < count; n += 1) await publish(turn, newContent(turn));
  },
};

const publishInvoice: Action = {
  name: 'publish a large invoice',
  weight: () => 1,
  play(turn) {
    turn.say('the next event has 130 kB');
    const lines = Array.from({ length: 600 }, (_, line) => ({ line, text: 'Käse '.repeat(33) }));
    return publish(turn, { ...newContent(turn), data: { lines } });
  },
};

const publishForeignKey: Action = {
  name: 'publish with a foreign id as key',
  weight: () => 1,
  play(turn) {
    const key = `${turn.dice.pick(['auth0|', '#', 'Müller & Söhne '])}${turn.dice.between(1, 1e9)}`;
    turn.say(`the next event has the key ${key}`);
    return publish(turn, { ...newContent(turn), key });
  },
};

const publishCutTitle: Action = {
  name: 'publish a cut emoji',
  weight: () => 1,
  play(turn) {
    turn.say('the next event has a title that was cut inside an emoji');
    const content = newContent(turn);
    return publish(
      turn,
      { ...content, data: { title: 'Hi 😀'.slice(0, 4) } },
      { ...content, data: { title: 'Hi \ufffd' } },
    );
  },
};

/** The application catches the error, and commits. */
async function mustRefuse(turn: Turn, content: Content, expected: new (...args: never[]) => Error): Promise<void> {
  const result = await transaction(turn, async () => call(turn, turn.world.client, content)).catch(
    (error: unknown) => error,
  );
  must(
    result instanceof expected,
    `publish gave ${result instanceof Error ? result.message : 'no error'}; expected ${expected.name}.`,
  );
}

const publishNoJson: Action = {
  name: 'publish what is not JSON',
  weight: () => 1,
  play(turn) {
    const [name, data] = turn.dice.pick<[string, unknown]>([
      ['a Set', { tags: new Set(['a']) }],
      ['NaN', { total: NaN }],
    ]);
    turn.say(`the application publishes ${name}`);
    return mustRefuse(turn, { ...newContent(turn), data }, WebhookInputError);
  },
};

const rollBack: Action = {
  name: 'roll back',
  weight: () => 3,
  async play(turn) {
    const content = newContent(turn);
    turn.say(`the application publishes ${content.type}, and rolls back`);
    await transaction(turn, () => call(turn, turn.world.client, content), 'ROLLBACK');
    if (turn.dice.chance(0.5)) await publish(turn, content);
  },
};

const forgetAwait: Action = {
  name: 'forget to await publish',
  weight: () => 2,
  async play(turn) {
    const { world, dice } = turn;
    const content = { ...newContent(turn), key: `late_${dice.between(1, 1e9)}` };
    const statements = dice.between(0, 3);
    turn.say(`the application doesn't await publish, and commits after ${statements} other statements`);
    let publishing!: Promise<Published | undefined>;
    await transaction(turn, async () => {
      publishing = call(turn, world.client, content).catch(() => undefined);
      for (let n = 0; n < statements; n += 1) await world.client.query('SELECT 1');
    });
    // All or nothing: after an error, the key is free.
    const published = await publishing;
    if (published) committed(turn, content, published);
    else await publish(turn, content);
  },
};

const repeatable = ({ world, customer }: Turn) =>
  customer.messages.filter(
    ({ key, type, publishedAt }) =>
      key !== undefined && publishedAt > world.clock.now - keep + day && customer.subscribers(type).length > 0,
  );

const repeatKey: Action = {
  name: 'repeat a key',
  weight: (turn) => (repeatable(turn).length > 0 ? 3 : 0),
  async play(turn) {
    const { id, name, type, data, key, subject } = turn.dice.pick(repeatable(turn));
    const isSame = turn.dice.chance(0.6);
    turn.say(`the application publishes the key of ${name} with ${isSame ? 'the same' : 'other'} data`);
    if (!isSame) return mustRefuse(turn, { type, key, data: { other: true } }, WebhookKeyError);
    const content = { type, data, key, subject };
    const published = await transaction(turn, () => call(turn, turn.world.client, content));
    mustEqual('The result', { id: published.id, duplicate: published.duplicate }, { id, duplicate: true });
  },
};

const wrongClock: Action = {
  name: 'publish with a wrong clock',
  weight: () => 0.5,
  async play(turn) {
    const { clock } = turn.world;
    turn.say('the clock of the process is a year ahead for the next event');
    clock.ahead = 365 * day;
    await publish(turn, newContent(turn)).finally(() => (clock.ahead = 0));
  },
};

export const publishingActions: readonly Action[] = [
  publishOne,
  publishMany,
  publishInvoice,
  publishForeignKey,
  publishCutTitle,
  publishNoJson,
  rollBack,
  forgetAwait,
  repeatKey,
  wrongClock,
];
