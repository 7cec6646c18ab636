// Starts the application of the guide, with recipes of other pages pasted into it.
import { type DynamicModule, type ModuleMetadata, type Type } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule, DeliveryRecorder } from 'nest-deliveries';
import { EmailModule } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { WebhooksModule } from 'nest-deliveries/webhooks';
import { keys } from '../support/channels/email-queue';
import { useApp } from '../support/fixture';
import { startRelay } from '../support/servers/relay';

const configurable = {
  typeorm: TypeOrmModule,
  deliveries: DeliveriesModule,
  email: EmailModule,
  webhooks: WebhooksModule,
};
type ModuleName = keyof typeof configurable;

export interface Pasted extends Pick<ModuleMetadata, 'imports' | 'controllers' | 'providers'> {
  /** Options that a page adds to those of the guide's modules. */
  readonly options?: Partial<Record<ModuleName, object>>;
  /** Modules that a page shows in place of the guide's. */
  readonly modules?: Partial<Record<ModuleName, DynamicModule>>;
  /** A provider of the guide that the page replaces. */
  readonly without?: Type;
  /** Starts with the deliveries that an earlier application has left. */
  readonly keepsDeliveries?: boolean;
}

/** Loads the guide's root module, and notes what it passes to each `forRoot`, so that a recipe can add options. */
function loadGuide() {
  const spies = Object.entries(configurable).map(([name, module]) => {
    return { name: name as ModuleName, spy: jest.spyOn(module as { forRoot(options: any): unknown }, 'forRoot') };
  });
  const { AppModule } = require('./guide/app.module');
  const calls = spies.map(({ name, spy }) => ({
    name,
    options: spy.mock.calls[0]![0],
    result: spy.mock.results[0]!.value,
  }));
  for (const { spy } of spies) spy.mockRestore();
  return { calls, listOf: (key: string): any[] => Reflect.getMetadata(key, AppModule) };
}

/** Gives a file one database and one relay. Its applications use both, so only one of them may run at a time. */
export function useGuideApplication() {
  const fixture = useApp({ database: 'shared' });
  const guide = fixture.share(async () => {
    const relay = fixture.keep(await startRelay({}, { disabledCommands: ['AUTH', 'STARTTLS'] }));
    const env = jest.replaceProperty(process, 'env', {
      ...process.env,
      DATABASE_URL: fixture.database.url,
      SMTP_URL: `smtp://127.0.0.1:${relay.port}`,
      EMAIL_KEYS: keys('a'),
      WEBHOOK_KEYS: keys('b'),
    });
    fixture.onCleanup(() => env.restore());
    return { relay, ...loadGuide() };
  });

  async function start(pasted: Pasted) {
    const { options, modules, imports = [], controllers = [], providers = [], without, keepsDeliveries } = pasted;
    const { calls, listOf, relay } = guide();
    const ownImports = listOf('imports').map((imported) => {
      const call = calls.find(({ result }) => result === imported);
      if (!call) return imported;
      return modules?.[call.name] ?? configurable[call.name].forRoot({ ...call.options, ...options?.[call.name] });
    });
    const module = await Test.createTestingModule({
      imports: [...ownImports, ...imports, DeliveriesTestingModule],
      controllers: [...listOf('controllers'), ...controllers],
      providers: [...listOf('providers').filter((provider) => provider !== without), ...providers],
    }).compile();
    const app = fixture.keep(module.createNestApplication());
    await app.listen(0, '127.0.0.1');
    const tester = app.get(DeliveriesTester);
    if (!keepsDeliveries) await tester.reset();
    return { app, url: await app.getUrl(), relay, tester, recorder: app.get(DeliveryRecorder) };
  }

  return { fixture, start };
}
