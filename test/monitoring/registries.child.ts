// An application without optional packages: starts, sends one delivery, and then enables the metrics, which must fail.
import 'reflect-metadata';
import './without-prom-client';
import { DeliveriesHealthIndicator } from 'nest-deliveries';
import { Letters, letter } from '../support/channels/letters';
import { until } from '../support/until';
import { startDeliveriesApp } from '../support/deliveries-app';

async function main(url: string): Promise<void> {
  const app = await startDeliveriesApp(url, [Letters], { metrics: undefined });
  await app.recorder.transaction((tx) => app.recorder.enqueue(tx, Letters, letter('sent without metrics')));
  await until('it is counted all the same', () => app.tally.of('letters').succeeded === 1);
  const health = app.module.get(DeliveriesHealthIndicator);
  let readiness = '';
  // The listener connects some time after the workers start.
  await until('it is ready', async () => (readiness = (await health.readiness()).deliveries.status) === 'up');
  await app.close();
  const refused: unknown = await startDeliveriesApp(url, [Letters], { metrics: {} }).catch((error: unknown) => error);
  const told = JSON.stringify({ readiness, refused: String(refused) });
  // The failed start leaves the host's connections open, so exit explicitly.
  process.stdout.write(told, () => process.exit(0));
}

void main(process.argv[2]!);
