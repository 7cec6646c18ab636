import { longOnly } from '../support/long-run';
import { createTestDatabase } from '../support/test-database';
import { runTs } from '../support/ts-child';
import type { Refusal } from './support/oversized.child';

it('refuses ten times each limit in a heap of 256 MB without reading to its end, and the transaction commits', async () => {
  const database = await createTestDatabase();
  const { code, stdout, stderr } = await runTs('test/webhooks/support/oversized.child.ts', {
    args: [database.url, ...longOnly('long')],
    env: { NODE_OPTIONS: '--max-old-space-size=256' },
  });
  await database.drop();
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  const { refusals, ...rest } = JSON.parse(stdout) as { refusals: Refusal[] };
  expect(refusals.length).toBeGreaterThan(50);
  const isTyped = ({ code: given }: Refusal) => given === 'WEBHOOK_INPUT' || given === 'DELIVERIES_INVALID_DRAFT';
  expect(refusals.filter((each) => !isTyped(each) || !each.message.includes(each.limit))).toEqual([]);
  expect(rest).toEqual({ command: 'COMMIT', stored: 32 });
});
