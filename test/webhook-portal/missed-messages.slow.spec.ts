import { Client } from 'pg';
import { useApp } from '../support/fixture';
import { longOnly } from '../support/long-run';
import { Random } from '../support/random';
import { gate, until } from '../support/until';
import { publish, reject as rejectNamed } from '../support/webhooks/ordered-messages';
import { open, Seen, startWithPortal } from '../support/webhooks/portal-visitor';
import { type Customer, idsAt } from '../support/webhooks/sender-app';
import { hoursAgo, Incidents, listedIds, repair, settled } from './support/incidents';

const fixture = useApp({ database: 'shared' });
const sender = fixture.share(async () => fixture.keep(await startWithPortal(fixture.database.url)));
const play = (): Incidents => new Incidents(sender(), fixture.database);

const pageOf = (customer: Customer, rest = ''): Promise<Seen> =>
  open(sender(), customer, `endpoints/${customer.id}${rest}`);
const missedOf = async (customer: Customer): Promise<Seen> => (await pageOf(customer)).follow('Send missed messages');
const conditionOf = async ({ own, id }: Customer) => (await own.endpoint(id)).condition;
const idsIn = (csv: Seen): string[] => (csv.html.match(/msg_\w+/g) ?? []).toSorted();
const timeOf = (field: string): Date => new Date(`${field}Z`);

describe('sending missed messages', () => {
  it('selects by creation, while the API’s times of failure keep their meaning', async () => {
    const customer = await sender().customer();
    const missTwo = async () => [...(await play().failed(customer, 1)), ...(await play().waiting(customer, 1))];
    const [earlier, inOutage] = [await missTwo(), await missTwo()];
    await missTwo();
    await play().backdate(customer, earlier, timeOf(hoursAgo(9)));
    const wanted = await play().backdate(customer, inOutage, timeOf(hoursAgo(5)));
    const span = { from: hoursAgo(6), until: hoursAgo(4) };

    const list = await (await missedOf(customer)).click('Show', span);

    expect(await listedIds(list)).toEqual(wanted);
    expect(list.text).toContain('Waiting messages outside this selection are still retried automatically.');
    repair(customer);
    const result = await settled(await list.click('Send the 2 missed messages now'));
    expect(result.text).toContain('All 2 missed messages were accepted.');
    expect(idsAt(customer.receiver)).toEqual(expect.arrayContaining(wanted));
    expect(await customer.own.countFailed(customer.id, { from: timeOf(hoursAgo(1)) })).toMatchObject({ count: 2 });
    await expect(
      customer.own.recover(customer.id, { createdFrom: timeOf(span.until), createdUntil: timeOf(span.from) }),
    ).rejects.toMatchObject({ field: 'createdFrom' });
  });

  it.each([1, ...longOnly(2, 3, 4, 5, 6, 7, 8)])(
    'lists, exports and sends the same messages: history %i',
    async (seed) => {
      const random = new Random(`missed ${seed}`);
      const customer = await sender().customer();
      const { own, id, tenant, receiver } = customer;
      const hours = Array.from({ length: 8 }, (_, hour) => hoursAgo(8 - hour));
      const [from, end] = [hours[random.below(3)]!, hours[5 + random.below(3)]!];
      const type = () => random.pick(['order.paid', 'order.paid', 'order.refunded']);
      const accepted = await sender().publish(tenant, 'order.paid', 4);
      await play().untilTried(id);
      const history = accepted.map((message) => ({ message, isMissed: false }));
      for (const state of ['failed', 'failed', 'failed', 'waiting', 'waiting', 'waiting'] as const) {
        const chosen = type();
        const ids = await play()[state](customer, 1 + random.below(5), chosen);
        history.push(...ids.map((message) => ({ message, isMissed: chosen === 'order.paid' })));
      }
      await own.update(id, { eventTypes: ['order.paid'] });
      const expected: string[] = [];
      for (const { message, isMissed } of history) {
        // The times are on the bounds, or a millisecond before them.
        const at = new Date(timeOf(random.pick(hours)).getTime() - random.below(2));
        const [newId] = await play().backdate(customer, [message], at);
        if (isMissed && at >= timeOf(from) && at < timeOf(end)) expected.push(newId!);
      }
      expected.sort();
      expect(expected).not.toEqual([]);
      repair(customer);

      const list = await (await missedOf(customer)).click('Show', { from, until: end });

      expect(await listedIds(list)).toEqual(expected);
      expect(idsIn(await list.follow('Export CSV'))).toEqual(expected);
      const { count } = await own.recover(id, { createdFrom: timeOf(from), createdUntil: timeOf(end) });
      await settled(await pageOf(customer));
      expect([count, (await own.recovery(id))!.accepted]).toEqual([expected.length, expected.length]);
      // Other waiting messages may arrive too, because the endpoint works again.
      const byHand = await until('the attempts are logged', async () => {
        const manual = (await own.attempts(id)).items.filter((attempt) => attempt.manual);
        return manual.length >= expected.length && manual;
      });
      expect(byHand.map(({ messageId }) => messageId).toSorted()).toEqual(expected);
      expect(idsAt(receiver)).toEqual(expect.arrayContaining(expected));
    },
  );

  it('names an earlier message that blocks the listed ones', async () => {
    const customer = await sender().customer({ ordered: true });
    rejectNamed(customer, 'a1');
    const [first, second] = await publish(sender(), customer, 'a1', 'a2');
    await until('the second is blocked', async () => (await conditionOf(customer)).blocked === 1);
    const [earlier] = await play().backdate(customer, [first!], timeOf(hoursAgo(5)));
    const all = await missedOf(customer);

    const list = await all.click('Show', { from: hoursAgo(1) });

    expect(await listedIds(list)).toEqual([second]);
    expect(list.text).toContain(`1 of these messages waits for an earlier one that is not in this list: ${earlier}`);
    expect(all.text).not.toContain('not in this list');
  });

  it('leaves out what was missed after the list was shown', async () => {
    const customer = await sender().customer();
    const shown = await play().waiting(customer, 2);
    const list = await missedOf(customer);
    await play().waiting(customer, 1);
    repair(customer);

    await settled(await list.click('Send the 2 waiting messages now'));

    expect(idsAt(customer.receiver).toSorted()).toEqual(shown);
  });

  it('shows its progress, and acts once on a double click', async () => {
    const customer = await sender().customer();
    await play().failed(customer, 23);
    const { passed, open: answer } = gate();
    customer.receiver.answer(() => (customer.receiver.arrivals.length > 20 ? passed.then(() => 204) : 204));
    const list = await missedOf(customer);

    const [sending] = await Promise.all([1, 2].map(() => list.click('Send the 23 missed messages now')));

    const halfway = await until('20 were accepted', async () => {
      const now = await sending!.reload();
      return now.text.includes('Sending 23 missed messages 20 accepted, 3 not sent yet') && now;
    });
    expect([halfway.reloads, halfway.html]).toEqual([true, expect.stringContaining('<progress max="23" value="20"')]);
    answer();
    expect((await settled(halfway)).text).toContain('All 23 missed messages were accepted.');
    expect(idsAt(customer.receiver)).toHaveLength(23);
  });

  it('keeps to the rate of the endpoint, so that Stop leaves the rest, but not a later recovery', async () => {
    const customer = await sender().customer({ perSecond: 0.1 });
    const { own, id } = customer;
    await play().failed(customer, 20);
    const sending = await (await missedOf(customer)).click('Send the 20 missed messages now');
    const [operation] = await sender().operations.operationList({ active: true });
    expect(operation!.endsAt.getTime() - operation!.startedAt.getTime()).toBeGreaterThanOrEqual(200_000);

    const stopped = await settled(await sending.click('Stop'));

    expect(stopped.text).toMatch(/Sending has stopped .* \d+ messages have failed\./);
    await own.recover(id);
    await sending.click('Stop');
    expect(await sender().operations.operationList({ active: true })).not.toEqual([]);
    await (await pageOf(customer)).click('Stop');
  });

  it('names what was not accepted, and offers it again', async () => {
    const customer = await sender().customer();
    await play().waiting(customer, 4);
    customer.receiver.answer(({ body }) => (body.includes('"n":3') ? 400 : 204));

    const result = await settled(await (await missedOf(customer)).click('Send the 4 waiting messages now'));

    expect(result.text).toMatch(/Not all missed messages were accepted\..* 3 accepted, 1 failed Answered 400/);
    expect((await result.follow('Send missed messages')).text).toContain('Send the waiting message now');
  });

  it('doesn’t call an endpoint working that has accepted none of them', async () => {
    const customer = await sender().customer();
    await customer.publish();
    await play().untilTried(customer.id);
    await play().failed(customer, 8);
    customer.receiver.answer(() => 500);

    await customer.own.recover(customer.id);

    const { text } = await settled(await pageOf(customer));
    expect(text).not.toContain('Working');
    expect(text).toMatch(/Last request failed .* Sending has stopped .* 0 accepted, 5 failed, 3 not sent yet/);
    expect(text).toContain('When your endpoint accepts messages again, send the rest.');
  });
});

describe('after unsubscribing from a rejected type', () => {
  async function unsubscribed() {
    const customer = await sender().customer();
    const [wanted] = await play().failed(customer, 1, 'order.paid');
    const unwanted = await play().failed(customer, 2, 'order.refunded');
    await customer.publish('order.paid');
    await play().untilTried(customer.id);
    unwanted.push(...(await play().waiting(customer, 3, 'order.refunded')));
    const form = await pageOf(customer, '/edit');
    const page = await form.click('Save', { which: 'some', eventTypes: 'order.paid' });
    repair(customer);
    return { customer, page, wanted: wanted!, unwanted };
  }

  it('the warning ends, and counts, lists and recoveries leave the type out', async () => {
    const { customer, page, wanted, unwanted } = await unsubscribed();
    const { own, id } = customer;

    expect(page.text).not.toMatch(/Failing|will be disabled|Rejects|are waiting/);
    expect(await own.endpoint(id)).toMatchObject({ disablesAt: undefined, condition: { waiting: 0, failed: 1 } });
    expect(await own.countFailed(id)).toMatchObject({ count: 1 });
    expect(await listedIds(await open(sender(), customer, 'messages?state=not_sent'))).toEqual(unwanted);
    expect((await open(sender(), customer, `messages/${unwanted[0]}`)).text).toContain('no longer subscribes');
    await own.recover(id);
    await settled(page);
    expect(idsAt(customer.receiver)).toEqual([wanted]);
  });

  it('subscribing again brings the missed messages back', async () => {
    const { customer } = await unsubscribed();
    await customer.own.update(customer.id, { eventTypes: '*' });
    expect(await conditionOf(customer)).toMatchObject({ waiting: 3, failed: 3 });
  });

  it('saving says how many messages are no longer sent', async () => {
    const { customer, page } = await unsubscribed();
    expect(page.text).toContain('5 messages won’t be sent, because the endpoint no longer subscribes to their events.');
    expect((await (await pageOf(customer, '/edit')).click('Save')).text).not.toContain('won’t be sent');
  });

  it.each([false, true])('those that fell due meanwhile are missed again (in order: %s)', async (ordered) => {
    const customer = await sender().customer({ ordered });
    const { own, id, receiver } = customer;
    rejectNamed(customer, 'a1', 'a2', 'b1');
    const ids = await publish(sender(), customer, 'a1', 'a2', 'b1');
    await until('both subjects have failed', () => receiver.arrivals.length >= 2);
    await own.update(id, { eventTypes: ['order.refunded'] });
    await own.update(id, { headers: { 'X-Repaired': 'yes' } });
    await until(
      'all are dropped',
      async () => (await fixture.rows(`lane = '${id}' AND status = 'cancelled'`)).length === 3,
    );
    repair(customer);

    await own.update(id, { eventTypes: ['order.*'] });

    const list = await missedOf(customer);
    expect(await listedIds(list)).toEqual(ids);
    await settled(await list.click('Send the 3 missed messages now'));
    expect(idsAt(receiver).toSorted()).toEqual(ids);
  });

  /** The log of attempts is written a moment after the outcomes, and loses its last batch in a crash. */
  async function loseLog({ id }: Customer, count: number) {
    const attempts = 'deliveries.webhook_attempts WHERE endpoint_id = $1';
    const isLogged = async () => (await fixture.database.query(`SELECT FROM ${attempts}`, [id])).length === count;
    await until('the requests are logged', isLogged);
    await fixture.database.query(`DELETE FROM ${attempts}`, [id]);
  }

  /** Publishes a refund, and resolves while its request waits for the answer 400. */
  async function holdRefund(customer: Customer) {
    const { passed, open: reject } = gate();
    customer.receiver.answer(() => passed.then(() => 400));
    await customer.publish('order.refunded');
    await until('the request has arrived', () => customer.receiver.arrivals.length === 1);
    return reject;
  }

  it('the warning ends even if the log lacks the failed request', async () => {
    const customer = await sender().customer();
    await play().waiting(customer, 1, 'order.refunded');
    await loseLog(customer, 1);
    const { disablesAt } = await customer.own.update(customer.id, { eventTypes: ['order.paid'] });
    expect(disablesAt).toBeUndefined();
  });

  it.each(['waits', 'was given up'])('the warning stays if another type fails too, and its message %s', async (how) => {
    const customer = await sender().customer();
    await play().waiting(customer, 1, 'order.paid', 500);
    if (how === 'was given up') {
      const giveUp = `UPDATE deliveries.deliveries SET status = 'failed', settled_at = now() WHERE lane = $1`;
      await fixture.database.query(giveUp, [customer.id]);
    }
    await loseLog(customer, 1);
    await play().waiting(customer, 1, 'order.refunded', 500);
    await until('it is logged', async () => (await customer.own.endpoint(customer.id)).lastAttempt);
    await customer.own.update(customer.id, { eventTypes: ['order.paid'] });
    expect((await pageOf(customer)).text).toContain('It will be disabled on');
  });

  it('a request that was in flight starts no warning', async () => {
    const customer = await sender().customer();
    const reject = await holdRefund(customer);
    await customer.own.update(customer.id, { eventTypes: ['order.paid'] });
    reject();
    await play().untilTried(customer.id);
    expect(await customer.own.endpoint(customer.id)).toMatchObject({ disablesAt: undefined });
  });

  it('a failure that is stored while the change commits starts no warning', async () => {
    const customer = await sender().customer();
    const reject = await holdRefund(customer);
    const change = new Client(fixture.database.url);
    fixture.onCleanup(() => change.end());
    await change.connect();
    await change.query('BEGIN');
    await change.query(`UPDATE deliveries.webhook_endpoints SET event_types = '{order.paid}' WHERE id = $1`, [
      customer.id,
    ]);
    reject();
    const waitingForUs = 'SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))';
    await until('the worker waits for the row', async () => (await change.query(waitingForUs)).rowCount);
    await change.query('COMMIT');
    await play().untilTried(customer.id);
    expect(await customer.own.endpoint(customer.id)).toMatchObject({ disablesAt: undefined });
  });

  it('a recovery that had selected the type stops', async () => {
    const customer = await sender().customer();
    await play().failed(customer, 30, 'order.refunded');
    await customer.own.recover(customer.id, { spreadOver: '20h' });
    await customer.own.update(customer.id, { eventTypes: ['order.paid'] });
    expect(await sender().operations.operationList({ active: true })).toEqual([]);
  });
});

it('calls messages that were due at a disabled endpoint failed, but counts no failed attempt', async () => {
  const customer = await sender().customer();
  const { own, id } = customer;
  await customer.publish();
  await play().untilTried(id);
  await until('it is logged', async () => (await own.endpoint(id)).lastAttempt);

  const ids = await play().failed(customer, 3);

  expect((await own.messages({ state: 'failed' })).items.map((message) => message.id).toSorted()).toEqual(ids);
  expect((await open(sender(), customer, 'endpoints')).rows('Endpoints')[0]).toContain('100% 1 accepted in 24 hours');
  expect((await pageOf(customer)).text).toMatch(/3 messages have failed\..* Success rate 100% of 1 attempt/);
  expect((await pageOf(customer, '?failed=1')).text).toContain('No attempt has failed.');
});

it('shows that a removed endpoint never got a message', async () => {
  const customer = await sender().customer();
  const down = await sender().receiver();
  down.answer(() => 503);
  const { endpoint } = await customer.own.create({ url: down.url });
  const message = await customer.publish();
  await Promise.all([customer.id, endpoint.id].map((id) => play().untilTried(id)));

  await customer.own.remove(endpoint.id);

  const list = await open(sender(), customer, 'messages?state=not_sent');
  expect(list.rows('Messages')).toEqual([expect.stringContaining('Accepted Not sent Endpoint removed')]);
  expect((await list.follow('order.paid')).text).toContain('An endpoint was removed before it accepted this message.');
  expect((await list.click('Export CSV')).html).toMatch(new RegExp(`${message},.*,${endpoint.id},,not_sent,`));
});

it('keeps a message accepted if a resend fails, and if its endpoint is removed', async () => {
  const customer = await sender().customer();
  const { own, id, receiver, stateOf } = customer;
  const ids = await sender().publish(customer.tenant, 'order.paid', 2);
  await play().untilTried(id);
  receiver.answer(() => 500);

  await own.resend(ids[0]!, id);
  await play().untilTried(id);

  expect(await stateOf(ids[0]!)).toMatchObject({ state: 'accepted', nextAttemptAt: expect.any(Date) });
  expect(await listedIds(await pageOf(customer, '/missed'))).toEqual([]);
  await own.remove(id);
  const list = await open(sender(), customer, 'messages?state=accepted');
  expect(list.rows('Messages')).toEqual(Array(2).fill(expect.stringContaining('Accepted Endpoint removed')));
  expect((await list.click('Export CSV')).html.match(new RegExp(`,${id},,accepted,`, 'g'))).toHaveLength(2);
  expect((await open(sender(), customer, `messages/${ids[0]}`)).text).toContain('Accepted by an endpoint that was');
  expect((await own.messages({ state: 'not_sent' })).items).toEqual([]);
});

describe('the notices of an endpoint', () => {
  it('no longer speak of its being disabled once it is enabled', async () => {
    const customer = await sender().customer();
    const { own, id } = customer;
    await customer.publish();
    await play().untilTried(id);
    await play().waiting(customer, 1);
    repair(customer);
    const { passed, open: answer } = gate();
    customer.receiver.answer(() => passed.then(() => 500));
    await own.recover(id);
    await until('it is being sent', () => customer.receiver.arrivals.length === 1);
    await own.disable(id);
    answer();
    await play().untilTried(id);
    await sender().operations.sendNow({ channel: 'webhooks', lane: id }, { actor: 'ada' });
    await until('it is logged', async () => (await own.endpoint(id)).lastAttempt?.reason === 'disabled');

    const { text } = await settled(await (await pageOf(customer)).click('Enable'));

    expect(text.split('Performance')[0]).not.toContain('was disabled');
    expect(text).not.toContain('Enable the endpoint');
  });

  it.each(['first attempt', 'attempt after a repair'])('don’t call a message missed in its %s', async (attempt) => {
    const customer = await sender().customer();
    const { own, id, receiver } = customer;
    if (attempt !== 'first attempt') await play().waiting(customer, 1);
    repair(customer);
    const { passed, open: answer } = gate();
    fixture.onCleanup(answer);
    receiver.answer(() => passed.then(() => 204));

    await (attempt === 'first attempt' ? customer.publish() : own.update(id, { headers: { 'X-Repaired': 'yes' } }));
    await until('it is being sent', () => receiver.arrivals.length === 1);

    expect((await pageOf(customer)).text).not.toMatch(/hours away|missed/);
    expect(await listedIds(await pageOf(customer, '/missed'))).toEqual([]);
    expect(await conditionOf(customer)).toMatchObject({ waiting: 1, missed: 0 });
  });
});

it('lists and exports the messages between two times', async () => {
  const customer = await sender().customer();
  const message = await customer.publish();
  const page = await open(sender(), customer, 'messages');

  for (const [span, expected] of [
    [{ from: hoursAgo(1), until: hoursAgo(-1) }, [message]],
    [{ from: hoursAgo(-1) }, []],
    [{ until: hoursAgo(1) }, []],
  ] as const) {
    expect(await listedIds(await page.click('Search', span))).toEqual(expected);
    expect((await page.click('Export CSV', span)).html.match(/msg_\w+/g) ?? []).toEqual(expected);
  }
});

it('links each number to a list of that size, and sends exactly the rows of that list', async () => {
  const shop = await sender().customer({ description: 'Shop' });
  const { own, tenant } = shop;
  const addEndpoint = async (description: string): Promise<Customer> => {
    const receiver = await sender().receiver();
    return { ...shop, receiver, id: (await own.create({ url: receiver.url, description })).endpoint.id };
  };
  const books = await addEndpoint('Books');
  const crm = await addEndpoint('CRM');
  const neighbor = await sender().customer();
  // The outages overlap, and one is longer than a page. Tests and unsubscribed types are no missed messages.
  await own.disable(books.id);
  await play().failed(shop, 4, 'order.refunded');
  await play().failed(books, 47);
  await play().failed(crm, 2, 'order.refunded');
  await play().waiting(shop, 3);
  await play().waiting(crm, 2, 'order.refunded', 500);
  await play().waiting(neighbor, 2);
  await own.sendTest(shop.id, 'order.paid');
  await own.update(crm.id, { eventTypes: ['order.paid'] });
  await sender().publish(tenant, 'order.paid', 1);
  for (const { id } of [shop, books, crm]) await play().untilTried(id);

  const sizes: number[] = [];
  for (const customer of [shop, books, crm]) {
    repair(customer);
    const page = await pageOf(customer);
    for (const [, href, count] of page.html.matchAll(/<a href="([^"]*)">(\d+)(?: messages? [^<]*)?<\/a>/g)) {
      const list = await Seen.at(new URL(href!.replaceAll('&amp;', '&'), page.url));
      expect(await listedIds(list)).toHaveLength(Number(count));
      sizes.push(Number(count));
    }
  }
  expect(sizes).toEqual([4, 4, 4, 4, 51, 51]);

  for (const [customer, state, label] of [
    [shop, 'waiting', 'Send the 4 waiting messages now'],
    [shop, 'failed', 'Send the 4 missed messages now'],
    [books, '', 'Send the 51 missed messages now'],
  ] as const) {
    const list = await (await missedOf(customer)).click('Show', { state });
    const listed = await listedIds(list);
    await settled(await list.click(label));
    expect(idsAt(customer.receiver).toSorted()).toEqual(listed);
    repair(customer);
    expect([shop, books, crm].flatMap(({ receiver }) => idsAt(receiver))).toEqual([]);
  }
  expect(await conditionOf(neighbor)).toMatchObject({ waiting: 2 });
});
