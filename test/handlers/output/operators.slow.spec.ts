import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { rarePolls } from '../../support/deliveries-app';
import { startDashboardApp } from '../../support/operators/dashboard-app';
import { runCommand } from '../../support/operators/commands';
import { useExports } from './support';

const fixture = useExports();
const hostile = '<img src=x onerror=alert(1)>\u001b[2J\u009b\u202e';

describe('for operators', () => {
  const withHandler = fixture.shareExports({}, rarePolls);
  const dashboard = fixture.share(async () => fixture.keep(await startDashboardApp(fixture.database.url)));

  /** Runs an export with each output, and returns the ids of the deliveries. */
  async function withOutputs(outputs: readonly unknown[]): Promise<string[]> {
    const app = withHandler(({ set, payload }) => set(outputs[payload.version!]));
    const ends = await Promise.all(outputs.map(async (_, version) => app.endOf(await app.ask({ version }))));
    return ends.map(({ id }) => id);
  }

  async function get(user: string, path: string): Promise<string> {
    const answer = await fetch(dashboard().url + path, { headers: { cookie: `operator=${user}` } });
    expect(answer.status).toBe(200);
    return answer.text();
  }

  it('shows the output as text on the detail page and in the API, only to those who may see the payload', async () => {
    const output = { percent: 40, file: 'orders.csv', note: hostile };
    const ids = await withOutputs([output]);
    const page = await get('grace', `messages/${ids[0]}`);
    expect(page).toContain('orders.csv');
    expect(page).toContain('&lt;img src=x');
    for (const raw of ['<img src=x', '\u001b', '\u009b', '\u202e']) expect(page).not.toContain(raw);
    expect(JSON.parse(await get('grace', `api/deliveries/${ids[0]}`))).toMatchObject({ output });

    expect(await get('guest', `messages/${ids[0]}`)).not.toMatch(/orders\.csv|<progress/);
    expect(JSON.parse(await get('guest', `api/deliveries/${ids[0]}`))).toMatchObject({ output: null });
    for (const list of ['', 'messages', 'api/deliveries', `search?q=${ids[0]}x`]) {
      expect(await get('grace', list)).not.toContain('orders.csv');
    }
  });

  it('draws a bar only for a numeric percent, and keeps it between 0 and 100', async () => {
    const percents = [0, 99.9, 100, 250, -5, '40', null];
    const ids = await withOutputs([...percents.map((percent) => ({ percent })), 40, null]);
    const pages = await Promise.all(ids.map((id) => get('grace', `messages/${id}`)));
    const bars = pages.map((page) => /<progress[^>]* value="(.*?)"/.exec(page)?.[1] ?? 'none');
    expect(bars.join()).toBe('0,99,100,100,0,none,none,none,none');
    expect(pages.map((page) => page.includes('<h2>Output</h2>'))).toEqual([...Array(8).fill(true), false]);
  });

  it('prints the output in `show` only with --payload, where it cannot act on the terminal', async () => {
    const ids = await withOutputs([{ file: 'orders.csv' }, `${hostile}\nstatus failed`, null]);
    const show = async (...args: string[]) => (await runCommand(['show', ...args], fixture.database.url)).stdout;
    expect(await show(ids[0]!, '--payload')).toMatch(/^output +\{"file":"orders\.csv"\}$/m);
    expect(JSON.parse(await show(ids[0]!, '--payload', '--json')).output).toEqual({ file: 'orders.csv' });
    expect(await show(ids[0]!)).not.toMatch(/orders\.csv|^output/m);
    expect(JSON.parse(await show(ids[0]!, '--json')).output).toBeNull();
    expect(await show(ids[1]!, '--payload')).toContain(String.raw`\u001b[2J\u009b\u202e\u000astatus failed`);
    expect(await show(ids[2]!, '--payload')).not.toMatch(/^output/m);
  });
});

it('gives the output to the testing kit, if there is one', async () => {
  const app = await fixture.startExports(
    ({ set, payload }) => payload.version && void set({ percent: 100 }),
    {},
    { imports: [DeliveriesTestingModule] },
  );
  for (const version of [0, 1]) await app.ask({ version });
  const tester = app.module.get(DeliveriesTester);
  await tester.drain();
  expect(await tester.recordedFor('export', { output: { percent: 100 } })).toMatchObject([{ payload: { version: 1 } }]);
  expect((await tester.recordedFor('export'))[0]).not.toHaveProperty('output');
});
