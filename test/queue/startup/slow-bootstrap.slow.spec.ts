import { Global, Logger, Module } from '@nestjs/common';
import { DeliveriesModule } from 'nest-deliveries';
import { compileApp, testPace } from '../../support/deliveries-app';
import { createTestDatabase } from '../../support/test-database';
import { gate, until } from '../../support/until';

it('names each onApplicationBootstrap that keeps the workers from starting, and none that has ended', async () => {
  const warnings: string[] = [];
  jest.spyOn(Logger.prototype, 'warn').mockImplementation((text) => void warnings.push(String(text)));
  const stop = gate();
  class Quick {
    async onApplicationBootstrap(): Promise<void> {}
  }
  class Broken {
    onApplicationBootstrap = (): Promise<void> => Promise.reject(new Error('broken'));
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
  const broken = await compileApp({ imports: [deliveries()], providers: [Broken] });
  await expect(broken.init()).rejects.toThrow('broken');
  const apps = [
    await compileApp({ imports: [deliveries()], providers: [Quick, Consumer] }),
    await compileApp({ imports: [BotModule, deliveries()] }),
  ];
  const started = Promise.all(apps.map((app) => app.init()));
  try {
    await until('both are reported', () => warnings.length >= 2, 30_000);
    expect(warnings.toSorted()).toEqual([
      expect.stringMatching(/^BotModule\.onApplicationBootstrap .*sends nothing.*without awaiting/),
      expect.stringMatching(/^Consumer\.onApplicationBootstrap /),
    ]);
    expect(Object.getOwnPropertyNames(apps[0]!.get(Consumer))).toEqual([]);
  } finally {
    stop.open();
    await started;
    await Promise.allSettled([broken, ...apps].map((app) => app.close()));
    await database.drop();
  }
});
