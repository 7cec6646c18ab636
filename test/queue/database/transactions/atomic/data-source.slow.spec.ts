// Random programs with `dataSource.transaction`, `recorder.transaction` and transactional methods. TEST_SEED chooses others, and
// TEST_PROGRAMS sets their number for each client. `other-versions.long` and `oldest-typeorm.long` run them on TypeORM 0.3.
import fc from 'fast-check';
import { Client } from 'pg';
import { useApp } from '../../../../support/fixture';
import { isLongRun } from '../../../../support/long-run';
import { startApplication } from './support/application';
import { accountTable } from './support/clients';
import { execute, judge, print, programs, seatsTable } from './support/data-source-programs';
import { findOpenTransaction, removeRows } from './support/judge';
import { firstSeed } from './support/searcher';

const fixture = useApp({ database: 'shared' });
const clients = ['TypeORM', 'typeorm-transactional', 'nestjs-cls with TypeORM'] as const;
const numRuns = Number(process.env.TEST_PROGRAMS ?? (isLongRun ? Math.ceil(10_000 / clients.length) : 25));
const rollbackTimeoutMs = 3_000;

beforeAll(() => fixture.database.query(`${accountTable}; ${seatsTable}`));

it.each(clients)(
  'stores exactly the calls of committed work, with %s',
  async (client) => {
    const { url } = fixture.database;
    const observer = new Client(url);
    await observer.connect();
    fixture.onCleanup(() => observer.end());
    const app = await startApplication(url, observer, client, 'join', undefined, false, 'direct');
    fixture.onCleanup(() => app.stop());

    const property = fc.asyncProperty(programs(client !== 'TypeORM'), async (program) => {
      const calls = await execute(app, program);
      const open = await findOpenTransaction(observer, rollbackTimeoutMs);
      const stored = [...(await removeRows(observer)), ...(await app.takeEmails())];

      expect({ program: print(program), open, violations: judge(program, calls, stored) }).toEqual({
        program: print(program),
        violations: [],
      });
    });

    await fc.assert(property, { seed: firstSeed * 100 + clients.indexOf(client), numRuns, unbiased: true });
  },
  numRuns * 5_000,
);
