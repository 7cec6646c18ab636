import { type Changes, crm, forReceivers, headlines, leftover, minutesAgo, type Row } from './facts';

const hourOld = { until: minutesAgo(60) };

it.each<Row<Changes<typeof leftover>, string>>([
  ['few, within an hour', { until: minutesAgo(59) }, 'warning: acme answers again, 3 deliveries wait'],
  ['nine, after an hour', { ...hourOld, waiting: 9 }, 'note: acme answers again, 9 deliveries wait'],
  ['ten, after an hour', { ...hourOld, waiting: 10 }, 'warning: acme answers again, 10 deliveries wait'],
  ['a handler’s', crm, 'warning: crm succeeds again, 3 deliveries wait'],
])('reports the retries that an outage has left: %s', (_, changes, headline) => {
  expect(headlines({ leftoverRetries: [leftover(changes)] })).toEqual([headline]);
});

it('gives five recovered receivers one line, and four a line each', () => {
  const headlinesOf = (count: number) => headlines({ leftoverRetries: forReceivers(count, leftover()) });
  expect(headlinesOf(4)).toHaveLength(4);
  expect(headlinesOf(5)).toEqual(['warning: 5 receivers of webhooks answer again, 15 deliveries wait']);
});
