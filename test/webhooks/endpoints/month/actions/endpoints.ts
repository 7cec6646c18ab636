import type { Dice } from '../dice';
import { broken, working } from '../model/answers';
import { must, mustEqual } from '../model/difference';
import { Endpoint, type Settings } from '../model/endpoint';
import { day } from '../time';
import { publishedTypes, rareTypes } from '../environment/application';
import type { Action, Turn } from './action';

/** People attend to an endpoint that doesn't work. */
const isInTrouble = ({ endpoint }: Turn): boolean => endpoint.failingSince !== undefined || !!endpoint.disabled;

function subscription(dice: Dice): Settings['eventTypes'] {
  if (dice.chance(0.3)) return '*';
  if (dice.chance(0.4)) {
    return dice.pick([
      ['order.*'],
      ['order.*', 'order.paid'],
      ['order.item.*', 'invoice.*'],
      ['order.*', 'invoice.sent'],
    ]);
  }
  return [...new Set([dice.pick(publishedTypes), ...publishedTypes.filter(() => dice.chance(0.6))])];
}

const listed = (types: Settings['eventTypes']): string =>
  types.length > 10 ? `${types.length} types` : [types].flat().join(', ');

const newApiKey = (dice: Dice): string => `key-${dice.between(0, 1e9)}`;
const headersOf = (apiKey: string | undefined): Record<string, string> => (apiKey ? { 'x-api-key': apiKey } : {});

async function create({ world, dice, customer, own, say }: Turn, id?: string): Promise<Endpoint> {
  const { url, behaviour } = await world.newReceiver(customer, dice.pick(dice.chance(0.8) ? working : broken));
  const eventTypes = subscription(dice);
  const apiKey = dice.chance(0.3) ? newApiKey(dice) : undefined;
  const perSecond = dice.chance(0.08) ? dice.pick([1, 5]) : undefined;
  const ordered = dice.chance(0.35);
  const name = `endpoint ${customer.allEndpoints.length + 1}`;
  const limits = `${perSecond ? `, ${perSecond} per second` : ''}${ordered ? ', in order' : ''}`;
  say(`adds ${name} for ${listed(eventTypes)}${limits}; it ${behaviour.name}`);
  const created = await own.create({ id, url, eventTypes, headers: headersOf(apiKey), perSecond, ordered });
  must(!created.existed, `${name} existed already.`);
  const endpoint = new Endpoint(
    name,
    created.endpoint.id,
    { url, eventTypes, apiKey, perSecond, ordered },
    created.secrets.secret!,
  );
  customer.allEndpoints.push(endpoint);
  return endpoint;
}

export const addEndpoint: Action = {
  name: 'add an endpoint',
  weight: ({ customer }) => (customer.endpoints.length < 3 ? 2 : 0),
  play: async (turn) => void (await create(turn)),
};

/** Ids that others have used and given up, and that this customer never had. */
function freeIds({ world, customer }: Turn): string[] {
  const all = world.model.customers.flatMap(({ allEndpoints }) => allEndpoints);
  const taken = [...all.filter(({ removed }) => !removed), ...customer.allEndpoints].map(({ id }) => id);
  return all.filter(({ id, copies }) => !taken.includes(id) && copies.length > 0).map(({ id }) => id);
}

const reuseId: Action = {
  name: 'reuse an id',
  weight: (turn) => (turn.customer.endpoints.length < 3 && freeIds(turn).length > 0 ? 1.5 : 0),
  async play(turn) {
    turn.say('takes the id of an endpoint that another customer has removed');
    const { id, name } = await create(turn, turn.dice.pick(freeIds(turn)));
    mustEqual(`The failed messages of the new ${name}`, (await turn.own.countFailed(id)).count, 0);
    mustEqual(`The attempts of the new ${name}`, (await turn.own.attempts(id)).items.length, 0);
  },
};

export const changeUrl: Action = {
  name: 'change the URL',
  weight: (turn) => (isInTrouble(turn) ? 5 : 1),
  async play({ world, dice, customer, own, endpoint, say }) {
    const { url, behaviour } = await world.newReceiver(customer, dice.pick(dice.chance(0.75) ? working : broken));
    say(`moves ${endpoint.name} to a URL that ${behaviour.name}`);
    await own.update(endpoint.id, { url, headers: headersOf(endpoint.settings.apiKey) });
    endpoint.settings.url = url;
    endpoint.repair(world.clock.now);
  },
};

const changeHeaders: Action = {
  name: 'change the headers',
  weight: (turn) => (isInTrouble(turn) ? 2 : 1),
  async play({ world, dice, own, endpoint, say }) {
    say(`gives ${endpoint.name} a new header`);
    endpoint.settings.apiKey = newApiKey(dice);
    await own.update(endpoint.id, { headers: headersOf(endpoint.settings.apiKey) });
    endpoint.repair(world.clock.now);
  },
};

const saveUnchanged: Action = {
  name: 'change the description',
  weight: () => 1.5,
  async play({ dice, own, endpoint, say }) {
    say(`saves ${endpoint.name} with the same URL and headers, which repairs nothing`);
    const { url, apiKey } = endpoint.settings;
    await own.update(endpoint.id, { url, headers: headersOf(apiKey), description: `Shop ${dice.between(1, 99)}` });
  },
};

async function subscribeTo({ own, endpoint, say }: Turn, eventTypes: Settings['eventTypes']): Promise<void> {
  say(`subscribes ${endpoint.name} to ${listed(eventTypes)}`);
  const { failingSince } = await own.update(endpoint.id, { eventTypes });
  endpoint.settings.eventTypes = eventTypes;
  for (const copy of endpoint.copies) copy.subscriptionChanged();
  // The product decides, because it also counts the attempts that made no request.
  if (failingSince === undefined) endpoint.unsubscribedFromFailures();
}

const subscribe: Action = {
  name: 'change the subscription',
  weight: (turn) => (isInTrouble(turn) ? 4 : 2),
  play: (turn) => subscribeTo(turn, subscription(turn.dice)),
};

const subscribeToMany: Action = {
  name: 'tick every type',
  weight: () => 0.7,
  play: (turn) => subscribeTo(turn, [...publishedTypes, ...rareTypes]),
};

const disable: Action = {
  name: 'disable',
  weight: ({ endpoint }) => (endpoint.disabled ? 0 : 2),
  async play({ own, endpoint, say }) {
    say(`disables ${endpoint.name}`);
    await own.disable(endpoint.id);
    endpoint.disabled = 'manual';
  },
};

const enable: Action = {
  name: 'enable',
  weight: ({ endpoint }) => (endpoint.disabled ? 25 : 0.5),
  async play({ world, own, endpoint, say }) {
    say(`enables ${endpoint.name}`);
    await own.enable(endpoint.id);
    endpoint.disabled = undefined;
    endpoint.repair(world.clock.now);
  },
};

const rotate: Action = {
  name: 'rotate the secret',
  weight: ({ world, endpoint }) => (endpoint.validSecrets(world.clock.now).length < 4 ? 3 : 0),
  async play({ world, dice, own, endpoint, say }) {
    const hasLeaked = dice.chance(0.3);
    say(`rotates the ${hasLeaked ? 'leaked ' : ''}secret of ${endpoint.name}`);
    const { secret } = await own.rotateSecret(endpoint.id, hasLeaked ? { overlap: 0 } : {});
    endpoint.rotate(secret!, hasLeaked ? 0 : day, world.clock.now);
  },
};

const remove: Action = {
  name: 'remove the endpoint',
  weight: (turn) => (isInTrouble(turn) ? 2 : 1),
  async play({ world, own, endpoint, say }) {
    say(`removes ${endpoint.name}`);
    await own.remove(endpoint.id);
    endpoint.setOrdered(false, world.clock.now);
    endpoint.removed = true;
  },
};

const forget: Action = {
  name: 'be forgotten',
  weight: ({ customer }) => (customer.messages.length > 3 ? 0.7 : 0),
  async play({ world, customer, say }) {
    say('is forgotten');
    await world.app.webhooks.forget(customer.name);
    customer.forget();
  },
};

export const endpointActions: readonly Action[] = [
  addEndpoint,
  reuseId,
  changeUrl,
  changeHeaders,
  saveUnchanged,
  subscribe,
  subscribeToMany,
  disable,
  enable,
  rotate,
  remove,
  forget,
];
