import { EntitySchema, MikroORM, type Options } from '@mikro-orm/postgresql';
import type { InjectionToken } from '@nestjs/common';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule, type DeliveriesOptions } from 'nest-deliveries';
import { compileApp, rarePolls } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { scriptedChannel } from '../support/channels/scripted-channel';
import { handlerOf, orderPaid } from '../support/handlers/handlers';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;

/** Starts an application, and returns the message of its refusal, or `started`. */
async function start(
  options: DeliveriesOptions,
  { imports = [], providers }: Parameters<typeof compileApp>[0],
): Promise<string> {
  const module = await compileApp({
    imports: [...imports, DeliveriesModule.forRoot({ ...rarePolls, ...options })],
    providers,
  });
  fixture.onCleanup(() => module.close().catch(() => undefined));
  return module.init().then(() => 'started', String);
}

describe("TypeORM's replication", () => {
  const handler = handlerOf(orderPaid, { name: 'crm' });
  const startWith = (more: object, provider = handler, options = {}) => {
    const server = { url: database.url };
    const replication = { master: server, slaves: [server], ...more };
    return start(options, {
      imports: [TypeOrmModule.forRoot({ type: 'postgres', replication })],
      providers: [provider],
    });
  };

  it.each([
    ['a handler', {}, handler],
    ['a transactional handler', {}, handlerOf(orderPaid, { name: 'ledger', transactional: true })],
    ['a channel', {}, scriptedChannel({ name: 'mail', maxAge: '1d' }).type],
    ['a defaultMode from a variable that is not set', { defaultMode: undefined }, handler],
  ])('is refused without defaultMode, with %s', async (_, more, provider) => {
    expect(await startWith(more, provider)).toMatch(/DeliveriesOptionsError.*replica.*defaultMode: 'master'/);
  });

  it.each([
    ['reads go to the primary', { defaultMode: 'master' }, {}],
    ['the application has chosen the replicas', { defaultMode: 'slave' }, {}],
    ['there is no replica', { slaves: [] }, {}],
    ['the process only records', {}, { workers: 0 }],
  ])('is accepted if %s', async (_, more, options) => {
    expect(await startWith(more, handler, options)).toBe('started');
  });
});

describe('MikroORM', () => {
  const User = new EntitySchema({ name: 'User', properties: { id: { type: 'number', primary: true } } });

  async function startWith(settings: Options, provide: InjectionToken = MikroORM, options = {}): Promise<string> {
    const orm = fixture.keep(
      await MikroORM.init({ clientUrl: database.url, entities: [User], connect: false, ...settings }),
    );
    return start({ connection: database.url, ...options }, { providers: [{ provide, useValue: orm }] });
  }

  it.each<[string, Options, InjectionToken]>([
    ['its defaults', {}, MikroORM],
    ['a named context', {}, 'shop_MikroORM'],
    ['another ignored schema', { schemaGenerator: { ignoreSchema: ['auth'] } }, MikroORM],
    ['other skipped tables', { schemaGenerator: { skipTables: ['audit', /^old_/] } }, MikroORM],
  ])('is refused if it would drop the tables: %s', async (_, settings, token) => {
    expect(await startWith(settings, token)).toContain("schemaGenerator: { ignoreSchema: ['deliveries'] }");
  });

  it("is refused with the name of the module's schema", async () => {
    const settings = { schemaGenerator: { ignoreSchema: ['deliveries'] } };
    expect(await startWith(settings, MikroORM, { schema: 'outbox' })).toContain("ignoreSchema: ['outbox']");
  });

  it.each<[string, () => Options]>([
    ['ignores the schema', () => ({ schemaGenerator: { ignoreSchema: ['auth', 'deliveries'] } })],
    ['skips the tables', () => ({ schemaGenerator: { skipTables: [/^(deliver|webhook_|events$|schema_)/] } })],
    ['uses another database', () => ({ clientUrl: `${database.url}_other` })],
  ])('is accepted if it %s', async (_, settings) => {
    expect(await startWith(settings())).toBe('started');
  });
});
