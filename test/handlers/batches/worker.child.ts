import 'reflect-metadata';
import { setTimeout as delay } from 'node:timers/promises';
import { openers } from '../../support/clients/clients';
import { runIn, startWith } from '../../support/clients/plain-app';
import { handlerOf } from '../../support/handlers/handlers';
import { insertViews, pageViewed, type View } from './support';

// Arguments: the database's URL, the name of a database client, the `batchSize` or 0 for none, and optionally a number
// of calls and a delay in ms, after which the process kills itself.

async function main() {
  const [url, clientName] = process.argv.slice(2) as [string, 'typeorm' | 'prisma'];
  const [batchSize, lastCall, killDelayMs] = process.argv.slice(4).map(Number);
  let calls = 0;
  const client = await openers(require)[clientName](url);
  const options = {
    name: 'analytics',
    transactional: true,
    concurrency: 1,
    ...(batchSize && { batchSize, batchRetries: false }),
  };
  const handler = handlerOf(pageViewed, options, async (payloads: View | View[], { tx }) => {
    await runIn(tx, insertViews([payloads].flat()));
    process.send!('ran');
    calls += 1;
    if (calls === lastCall) setTimeout(() => process.kill(process.pid, 'SIGKILL'), killDelayMs);
    // Leaves the test time to cancel, and keeps a process without batches from taking the whole backlog.
    await delay(batchSize ? 20 : 100);
  });
  await startWith(url, [handler], { transaction: (run) => client.transaction(run), sendTimeout: '30s', lease: '1m' });
}

void main();
