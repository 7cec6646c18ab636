import { openers, type Clients } from '../../../../support/clients/clients';
import type { OpenClient } from '../../../../support/clients/table';
import { testClients } from './contract';
import { installOtherVersions } from './install';

const load = installOtherVersions('other-versions');
const loadOldest = (name: string) => load(name === 'typeorm' ? 'typeorm-oldest' : name);
const loadDrizzle1 = (name: string) => load(name.replace('drizzle-orm', 'drizzle-orm-1'));
const withDrizzle1 = openers(loadDrizzle1);
const open = openers(load, 'query_compiler_bg');

const but =
  (openClient: Clients[string], differences: Partial<OpenClient>): Clients[string] =>
  async (url) => ({ ...(await openClient(url)), ...differences });

testClients({
  'TypeORM 0.3.20': openers(loadOldest).typeorm,
  'TypeORM 0.3': open.typeorm,
  'Prisma 6': but(open.prisma, { nested: undefined }),
  'MikroORM 7': open.mikroOrm,
  'Kysely 0.29': open.kysely,
  'Drizzle 1': withDrizzle1.drizzle,
  'Drizzle 1 on Postgres.js 3': but(withDrizzle1.drizzleOnPostgresJs, { forgetsLateStatements: true }),
  'Postgres.js 3': but(open.postgresJs, { forgetsLateStatements: true }),
  'Drizzle on Postgres.js 3': but(open.drizzleOnPostgresJs, { forgetsLateStatements: true }),
});
