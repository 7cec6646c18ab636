import { Injectable, Logger } from '@nestjs/common';
import { deliveriesToken, deliveryEvent, DeliveryHandler } from 'nest-deliveries';
import { Registry } from 'prom-client';
import { QueueCounter } from '../../../libs/monitoring/src';
import { startDeliveriesApp } from '../../support/deliveries-app';

// The web process of a second service, whose worker is down. It also runs on the last release. It answers
// each message with its metrics.

const invoiceDue = deliveryEvent<{ invoice: number }>('invoice_due');

@Injectable()
class Invoices {
  @DeliveryHandler(invoiceDue, { name: 'charge' })
  charge(): void {}
}

async function main(): Promise<void> {
  const registry = new Registry();
  const { module, recorder } = await startDeliveriesApp(process.argv[2]!, [Invoices], {
    run: [],
    metrics: { registry },
  });
  Logger.overrideLogger(false);
  const events = Array.from({ length: 1_200 }, (_, invoice) => invoiceDue({ invoice }));
  await recorder.transaction((tx) => recorder.record(tx, events));
  const answer = async (): Promise<void> => {
    // The first call may join a pass that began earlier.
    for (let nth = 0; nth < 2; nth += 1) await module.get<QueueCounter>(deliveriesToken(QueueCounter)).runOnce();
    process.send!(await registry.metrics());
  };
  process.on('message', () => void answer()).send!('started');
}

void main();
