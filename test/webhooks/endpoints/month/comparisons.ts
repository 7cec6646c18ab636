import type { MessageFilter, MessageSummary, TenantWebhooks } from 'nest-deliveries/webhooks';
import { type Customer, dateError } from './model/customer';
import { must, mustEqual } from './model/difference';
import { inWords, second } from './time';
import type { World } from './environment/world';

/**
 * Compares what the product shows about a customer with the model.
 *
 * @throws Difference
 */
type Comparison = (customer: Customer, own: TenantWebhooks, world: World) => Promise<void>;

const endpoints: Comparison = async (customer, own) => {
  const { items } = await own.endpoints();
  mustEqual('The number of endpoints', items.length, customer.endpoints.length);
  for (const { id, name, settings, shownTypes, disabled, failingSince } of customer.endpoints) {
    const shown = items.find((item) => item.id === id);
    must(shown, `${name} is not listed.`);
    mustEqual(`The URL of ${name}`, shown.url, settings.url);
    mustEqual(`Whether ${name} is ordered`, shown.ordered, settings.ordered);
    mustEqual(`The types of ${name}`, [shown.eventTypes].flat().toSorted(), shownTypes.toSorted());
    const status = shown.status === 'enabled' ? 'enabled' : `disabled (${shown.disabledReason})`;
    mustEqual(`The status of ${name}`, status, disabled ? `disabled (${disabled})` : 'enabled');
    if (disabled) continue;
    mustEqual(`Whether the countdown to disabling ${name} runs`, !!shown.failingSince, failingSince !== undefined);
    const off = Number(shown.failingSince ?? 0) - (failingSince ?? 0);
    must(Math.abs(off) < second, `The countdown of ${name} is off by ${inWords(off)}.`);
  }
};

const notices: Comparison = async (customer, _, { app }) => {
  for (const { id, name, notices: expected } of customer.allEndpoints) {
    const found = app.notices.filter(({ tenant, endpointId }) => tenant === customer.name && endpointId === id);
    mustEqual(
      `The events about ${name}`,
      found.map(({ type }) => type),
      expected,
    );
  }
};

async function allMessages(own: TenantWebhooks, filter: MessageFilter = {}): Promise<MessageSummary[]> {
  const { items, next } = await own.messages(filter);
  return next === undefined ? [...items] : [...items, ...(await allMessages(own, { ...filter, before: next }))];
}

const messages: Comparison = async (customer, own) => {
  const listed = await allMessages(own);
  const stranger = listed.find(({ id }) => !customer.messages.some((message) => message.id === id));
  must(!stranger, `A message of type ${stranger?.type} is listed that was never committed.`);
  for (const { id, name, subject, copies, publishedAt, deleted } of customer.messages) {
    const shown = listed.find((item) => item.id === id);
    if (deleted === 'must') must(!shown, `${name} is still listed after its clean-up.`);
    if (deleted && !shown) continue;
    must(shown, `${name} is not listed.`);
    mustEqual(`The subject of ${name}`, shown.subject, subject);
    const off = shown.createdAt.getTime() - publishedAt;
    must(Math.abs(off) <= dateError, `The date of ${name} is off by ${inWords(off)}.`);
    const nameOf = (endpointId: string) => customer.endpoints.find((each) => each.id === endpointId)?.name;
    mustEqual(
      `The states of ${name}`,
      Object.fromEntries(shown.endpoints.map(({ endpointId, state }) => [nameOf(endpointId), state])),
      Object.fromEntries(
        copies
          .filter(({ endpoint }) => !endpoint.removed)
          .map(({ endpoint, shownState }) => [endpoint.name, shownState]),
      ),
    );
    for (const { endpointId, blocks = 0, waitsFor, skipped = false } of shown.endpoints) {
      const copy = customer.copyOf(id, endpointId);
      const expected = { blocks: copy.blocks, waitsFor: copy.waitsFor?.message.id, skipped: copy.isSkipped };
      mustEqual(`The place of ${copy.name}`, { blocks, waitsFor, skipped }, expected);
    }
  }
};

/** Filters by the subject of every third message, and sometimes by its state too. */
const filters: Comparison = async (customer, own) => {
  const newest = customer.messages.at(-1);
  if (newest?.subject === undefined || customer.messages.length % 3 !== 0) return;
  const { subject } = newest;
  const state = customer.messages.length % 2 === 0 ? newest.copies[0]!.shownState : undefined;
  const listed = (await allMessages(own, { subject, state })).map(({ id }) =>
    customer.messages.find((each) => each.id === id),
  );
  const expected = customer.messages.filter(
    (message) =>
      message.subject === subject &&
      (!state || message.copies.some((copy) => copy.shownState === state)) &&
      (!message.deleted || listed.includes(message)),
  );
  mustEqual(
    `The messages about ${subject} in ${state ?? 'any'} state`,
    listed.map((message) => String(message?.name)).toSorted(),
    expected.map(({ name }) => name).toSorted(),
  );
};

const blocking: Comparison = async (customer, own) => {
  for (const { id, name, copies } of customer.endpoints.filter(({ settings }) => settings.ordered)) {
    const listed = await allMessages(own, { endpoint: id, state: 'blocking' });
    const expected = copies.filter(({ blocks, hasFailed }) => blocks > 0 && hasFailed);
    mustEqual(
      `The blocking messages of ${name}`,
      listed.map((message) => customer.copyOf(message.id, id).name).toSorted(),
      expected.map((copy) => copy.name).toSorted(),
    );
  }
};

/** Searches every column of every table, so that it covers future ones. */
const erasure: Comparison = async ({ name, forgotten }, _, { database }) => {
  if (!forgotten) return;
  const found = await database.query<{ tablename: string }>(
    `SELECT tablename FROM pg_tables
      WHERE schemaname = 'deliveries'
        AND strpos(query_to_xml(format('SELECT 1 FROM deliveries.%I t WHERE strpos(t::text, %L) > 0', tablename, $1::text), true, false, '')::text, '<row') > 0`,
    [name],
  );
  mustEqual(
    'The tables that still name the customer',
    found.map(({ tablename }) => tablename),
    [],
  );
};

export const comparisons: readonly Comparison[] = [endpoints, notices, messages, filters, blocking, erasure];
