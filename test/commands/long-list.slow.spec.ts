// A long list is printed while it is read, so its length doesn't decide how much memory the command needs.
import { Module } from '@nestjs/common';
import { type ChannelDescriber, DeliveriesModule, DeliveryChannel, succeeded } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { addBallast } from '../support/database/ballast';
import { useApp } from '../support/fixture';
import { runCommand } from '../support/operators/commands';
import { inTerminal } from '../support/operators/in-terminal';

const { database } = useApp({ database: 'shared' });
const uuidPattern = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;
const eventId = '00000000-0000-0000-0000-000000000000';
const idsIn = (text: string): string[] => (text.match(uuidPattern) ?? []).filter((id) => id !== eventId);

/** For each page that the command has read, how many deliveries it had printed before. */
let printedCounts: number[];

@DeliveryChannel({ name: 'parcels', maxAge: '7d' })
class ParcelsChannel {
  readonly forOperators: ChannelDescriber<number> = {
    describe: (deliveries) => {
      const written = jest.mocked(process.stdout).write.mock.calls.map(([text]) => String(text));
      printedCounts.push(idsIn(written.join('')).length);
      // Only the oldest delivery has a subject.
      return deliveries.map(({ payload }) => ({ subject: payload === 0 ? 'the-oldest' : null }));
    },
  };

  deliveries = () => [];
  send = async () => succeeded();
}

@Module({
  imports: [
    DeliveriesModule.forRootAsync({ useFactory: () => ({ connection: database.url }) }),
    DeliveriesCommandModule.forRoot(),
  ],
  providers: [ParcelsChannel],
})
class Commands {}

async function list(...args: string[]): Promise<string> {
  printedCounts = [];
  const { code, stdout, stderr } = await runCommand(['list', ...args], database.url, Commands);
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  return stdout;
}

beforeAll(() => addBallast(database, { event_id: `'${eventId}'::uuid`, payload: 'to_jsonb(n)' }, 0, 2_100));

it('prints one table for a script, with the columns that only a later page fills', async () => {
  const lines = (await list('--limit', '100000')).trimEnd().split('\n');

  expect(printedCounts).toEqual([0, 1_000, 2_000]);
  expect(lines).toHaveLength(2_101);
  expect(new Set(lines.map((line) => line.split(/ {2,}/).length)).size).toBe(1);
  expect(lines.at(-1)!.indexOf('the-oldest')).toBe(lines[0]!.indexOf('SUBJECT'));
});

it('prints one JSON document, whose cursor continues the list', async () => {
  const text = await list('--limit', '2050', '--json');
  const { deliveries, next } = JSON.parse(text);

  expect(printedCounts).toEqual([0, 1_000, 2_000]);
  expect(text).toBe(`${JSON.stringify({ deliveries, next }, null, 2)}\n`);
  expect(deliveries).toHaveLength(2_050);
  const rest = JSON.parse(await list('--after', next, '--json'));
  expect([rest.deliveries.length, rest.next]).toEqual([50, undefined]);
  expect(await list('--status', 'failed', '--json')).toBe('{\n  "deliveries": []\n}\n');
});

it('prints page by page in a terminal', async () => {
  const text = await inTerminal(100, () => list('--limit', '1100'));

  expect(printedCounts).toEqual([0, 1_000]);
  expect(text).toMatch(/\nMore with --after \S+\n$/);
});
