import 'reflect-metadata';
import { AttemptTally } from '../../libs/queue/src';
import { startApplication, type Application } from '../application';
import type { Configuration } from '../configuration';
import { runUntilSignal } from '../run-until-signal';

/** Messages from a replica to the demo: its URL after the start, and its number of lost leases on request. */
export type ReplicaMessage = { readonly url: string } | { readonly leaseLost: number };

/** Runs a replica of the application in a separate process that the demo can kill and freeze. */
async function main(): Promise<void> {
  const configuration = JSON.parse(process.env.DEMO_CONFIGURATION ?? '{}') as Configuration;
  let application: Application | undefined;
  const sendToParent = (message: ReplicaMessage): void => void process.send?.(message);
  process.on('message', () =>
    sendToParent({ leaseLost: application!.nest.get(AttemptTally).of('partner_notification').lease_lost }),
  );
  process.on('disconnect', () => process.exit(1));
  await runUntilSignal({
    start: async () => {
      application = await startApplication(configuration, 0, ['error', 'fatal']);
      sendToParent({ url: application.url });
    },
    stop: async () => application?.close(),
  });
}

main().catch((error: unknown) => {
  process.stderr.write(`${String(error)}\n`);
  process.exit(1);
});
