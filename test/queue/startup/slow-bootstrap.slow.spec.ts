import { Global, Logger, Module } from '@nestjs/common';
import { DeliveriesModule } from 'nest-deliveries';
import { compileApp, testPace } from '../../support/deliveries-app';
import { createTestDatabase } from '../../support/test-database';
import { gate, until } from '../../support/until';
import { watchWarningTimers } from '../support/warning-timers';

it('warns if an onApplicationBootstrap keeps the workers from starting, and names the classes that have one', async () => {
  const warnings: string[] = [];
  jest.spyOn(Logger.prototype, 'warn').mockImplementation((text) => void warnings.push(String(text)));
  const timers = watchWarningTimers(20_000);
  const stop = gate();
  class Quick {
    async onApplicationBootstrap(): Promise<void> {}
  }
  class Consumer {
    readonly #loop = stop.passed;
    onApplicationBootstrap(): Promise<void> {
      return this.#loop;
    }
  }
  @Global()
  @Module({})
  class BotModule extends Consumer {}

  const database = await createTestDatabase();
  const deliveries = () => DeliveriesModule.forRoot({ ...testPace, connection: database.url });
  const quick = await compileApp({ imports: [deliveries()], providers: [Quick] });
  await quick.init();
  const apps = [
    await compileApp({ imports: [deliveries()], providers: [Quick, Consumer] }),
    await compileApp({ imports: [BotModule, deliveries()] }),
  ];
  const started = Promise.all(apps.map((app) => app.init()));
  try {
    await until(
      'both are reported',
      () => {
        timers.fire();
        return warnings.length >= 2;
      },
      30_000,
    );
    expect(warnings).toHaveLength(2);
    expect(warnings).toContainEqual(expect.stringMatching(/sends nothing.*without awaiting.*BotModule/));
    expect(warnings).toContainEqual(expect.stringMatching(/sends nothing.*without awaiting.*Consumer/));
    expect(Object.getOwnPropertyNames(apps[0]!.get(Consumer))).toEqual([]);
  } finally {
    timers.close();
    stop.open();
    await started;
    await Promise.allSettled([quick, ...apps].map((app) => app.close()));
    await database.drop();
  }
});
