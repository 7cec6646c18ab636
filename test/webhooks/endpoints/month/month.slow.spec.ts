/* oxlint-disable jest/no-standalone-expect -- testMonth declares a test */
import { liveMonth } from './month';
import { minute } from './time';
import { longTest } from '../../../support/long-run';

const seeds = process.env.MONTH_SEED?.split(',').map(Number) ?? [1];
// A month mixes the rules that CI checks one by one in the folder above.
const testMonth = process.env.MONTH_SEED ? it : longTest;
// month.long.spec.ts has 24.
const customers = Number(process.env.MONTH_CUSTOMERS ?? 12);

testMonth.each(seeds)(
  'a month of webhooks goes as the guides say (seed %i)',
  async (seed) => {
    const counts = await liveMonth(seed, customers);
    expect(counts.get('state: accepted')).toBeGreaterThan(0);
    // Not every month has all of the following.
    if (process.env.MONTH_SEED) return;
    const states = ['waiting', 'accepted', 'failed', 'not_sent'].map((state) => `state: ${state}`);
    expect(counts.get('waits for another')).toBeGreaterThan(0);
    const labels = ['working', 'failing', 'disabled'].map((label) => `label: ${label}`);
    const lines = ['fine', 'receiver_fails', 'long_failing'].map((kind) => `line: ${kind}`);
    expect([...counts.keys()]).toEqual(expect.arrayContaining([...states, ...labels, ...lines]));
  },
  15 * minute,
);
