import { Logger, type Type } from '@nestjs/common';
import { Obstacles } from 'nest-deliveries';
import { received, WebhooksModule, type WebhookVerifierOptions } from 'nest-deliveries/webhooks';
import { keyringOf } from '../../support/webhooks/inbox-app';
import { handlerOf } from '../../support/handlers/handlers';
import { rarePolls, startDeliveriesApp, type TestOptions } from '../../support/deliveries-app';
import { until } from '../../support/until';
import type { BrokerFixture } from './fixture';

export interface Handled {
  readonly payload: any;
  readonly id: string;
  readonly kind: string | undefined;
  readonly headers?: Readonly<Record<string, string>>;
}

/**
 * Starts a service that receives from the sender `orders`. Its handler runs one message at a time, in the order of
 * storing.
 */
export async function startConsumer(
  fixture: BrokerFixture,
  orders: WebhookVerifierOptions,
  providers?: Type[],
  options?: TestOptions,
) {
  const handled: Handled[] = [];
  const all = handlerOf(received('orders'), { name: 'all', orderingKey: () => 1 }, (payload, { message }) =>
    handled.push({ payload, ...message! }),
  );
  const app = await startDeliveriesApp(fixture.database.url, providers ?? [all], {
    imports: [WebhooksModule.forRoot({ keyring: keyringOf('a'), receive: { orders } })],
    ...rarePolls,
    sendTimeout: '20s',
    lease: '30s',
    ...options,
  });
  fixture.onCleanup(() => app.close());
  const problems = (): string[] => app.module.get(Obstacles).current.map(({ problem }) => problem);
  return {
    app,
    handled,
    problems,
    reports: (text: string) => until(`"${text}" is reported`, () => problems().join().includes(text), 60_000),
    async payloads(count: number): Promise<unknown[]> {
      await until(`${count} are handled`, () => handled.length >= count, 60_000);
      return handled.map(({ payload }) => payload);
    },
  };
}

/** Collects the lines that are logged until the test ends. */
export function watchLog(fixture: BrokerFixture): string[] {
  const lines: string[] = [];
  const spies = (['log', 'warn', 'error'] as const).map((level) =>
    jest.spyOn(Logger.prototype, level).mockImplementation((...[line]) => void lines.push(String(line))),
  );
  fixture.onCleanup(async () => spies.forEach((spy) => spy.mockRestore()));
  return lines;
}
