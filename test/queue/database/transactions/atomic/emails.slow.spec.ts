// The results of `sendMail` in each client's own transactions: the manual's table, and random programs. TEST_SEED
// chooses other programs.
import type { INestApplicationContext } from '@nestjs/common';
import { TypeOrmModule } from '@nestjs/typeorm';
import fc from 'fast-check';
import { DeliveriesModule, TransactionRequiredError } from 'nest-deliveries';
import { Client } from 'pg';
import { DataSource } from 'typeorm';
import { startApp } from '../../../../support/deliveries-app';
import { useApp } from '../../../../support/fixture';
import { openers } from '../../../../support/clients/clients';
import type { OpenClient } from '../../../../support/clients/table';
import { outcomeOf, undo } from '../support';
import { current, execute, type MailCall, programs, type Step } from './support/email-programs';
import { emailModule, sendMail, takeEmails } from './support/emails';
import { isLongRun } from '../../../../support/long-run';

const fixture = useApp({ database: 'shared' });
const values = ['direct', 'transaction'] as const;
type Value = (typeof values)[number];
const apps = {} as Record<Value, INestApplicationContext>;
let observer: Client;
let dataSource: DataSource;
let client: OpenClient;

beforeAll(async () => {
  const { url } = fixture.database;
  observer = new Client(url);
  await observer.connect();
  fixture.onCleanup(() => observer.end());
  await observer.query('CREATE TABLE notes (name text)');
  dataSource = new DataSource({ type: 'postgres', url });
  const transaction = (run: (tx: any) => Promise<any>) =>
    current.getStore() ? run(current.getStore()) : client.transaction(run);
  for (const standaloneCalls of values) {
    const typeorm = TypeOrmModule.forRootAsync({
      useFactory: () => dataSource.options,
      dataSourceFactory: async () => dataSource,
    });
    const deliveries = DeliveriesModule.forRoot({ run: [], transaction, standaloneCalls });
    apps[standaloneCalls] = fixture.keep(await startApp({ imports: [typeorm, deliveries, emailModule()] }));
  }
});

const clients = {
  ...openers(require),
  typeorm: async (): Promise<OpenClient> => ({
    transaction: (work) => dataSource.transaction(work),
    nested: (tx, work) => tx.transaction(work),
    outside: [],
    close: async () => undefined,
  }),
};

/** Runs a program, and adds to each call whether its change has committed, and how often its email is stored. */
async function runProgram(value: Value, program: Step[]) {
  const calls = await execute(apps[value], client, program);
  const emails = await takeEmails(observer);
  const { rows: notes } = await observer.query('DELETE FROM notes RETURNING name');
  return calls.map((call) => ({
    ...call,
    isCommitted: notes.some(({ name }) => name === call.name),
    copies: emails.filter((name) => name === call.name).length,
  }));
}

describe.each(Object.entries(clients).map(([name, open], index) => ({ name, open, index })))(
  '$name',
  ({ name, open, index }) => {
    beforeAll(async () => void (client = await open(fixture.database.url)));
    afterAll(() => client.close());
    const [stored, undone, dropped, rejected] = ['queued 1', 'queued 0', 'dropped 0', 'rejected 0'];
    const isTypeOrm = name === 'typeorm';
    const isPrisma = name === 'prisma';
    const afterCommit = isTypeOrm || isPrisma ? [stored] : [stored, rejected];
    // These clients can keep the transaction's id from the call, so that its fate is unknown.
    const afterRollback = ['sequelize', 'prisma8'].includes(name) ? [dropped, rejected] : [dropped];
    // Prisma 8 withholds the result of a statement that the commit overtakes.
    const mayRejectStored = name === 'prisma8';
    if (mayRejectStored) afterCommit.push('rejected 1');

    it.each<[string, Step[], string[]]>([
      ['commits after the call', ['await mail'], [stored]],
      ['rolls back after the call', ['await mail', 'throw'], [undone]],
      ['commits during the call', ['void mail'], afterCommit],
      ['commits late during the call', ['void mail', 'quick'], afterCommit],
      ['fails during the call', ['void mail', 'swallowed error'], afterRollback],
      ['rolls back during the call', ['void mail', 'throw'], afterRollback],
      [
        'undoes a savepoint during the call',
        [['void mail', 'swallowed error', 'throw']],
        isTypeOrm ? [dropped] : [dropped, rejected],
      ],
      ['had failed', ['swallowed error', 'await mail'], [isTypeOrm ? dropped : rejected]],
    ])('follows the manual if the transaction %s', async (_, program, allowed) => {
      const [call] = await runProgram('direct', program);

      expect(allowed).toContain(`${call!.outcome} ${call!.copies}`);
    });

    it('follows the manual if the transaction had ended', async () => {
      const refusal = expect.any(TransactionRequiredError);
      for (const commits of [true, false]) {
        let kept: unknown;
        await outcomeOf(client.transaction(async (tx) => ((kept = tx), commits || undo())));

        const outcome = await outcomeOf(sendMail(apps.direct, 'late', kept));

        expect(outcome).toEqual(isPrisma || (isTypeOrm && !commits) ? 'resolved' : refusal);
        expect(await takeEmails(observer)).toEqual(isPrisma && commits ? ['late'] : []);
      }
    });

    /** How often an email may be stored. Where that is open, `guarantees.md` lists the exception. */
    function allowedCopies(value: Value, call: MailCall & { isCommitted: boolean }): number[] {
      // TypeORM's transaction is joined, Prisma's refuses the call, and the others are invisible.
      if (call.kind === 'mail without tx' && value === 'direct' && !isTypeOrm) return [isPrisma ? 0 : 1];
      if (call.kind !== 'void mail' || isTypeOrm) return [Number(call.isCommitted)];
      if (call.outcome === 'rejected') return mayRejectStored && call.isCommitted ? [0, 1] : [0];
      const isException = call.isCommitted ? call.isOverlapped : isPrisma && call.isLast;
      return isException ? [0, 1] : [Number(call.isCommitted)];
    }

    it.each(values)('stores the emails of random programs with their changes (standaloneCalls: %s)', async (value) => {
      const seed = Number(process.env.TEST_SEED ?? 1) * 100 + index * 2 + values.indexOf(value);
      // Sequelize gives savepoints of different depths the same name, and then rolls back to the wrong one.
      const property = fc.asyncProperty(programs(name === 'sequelize' ? 1 : 2), async (program) => {
        const calls = await runProgram(value, program);
        expect(calls.filter((call) => !allowedCopies(value, call).includes(call.copies))).toEqual([]);
      });

      await fc.assert(property, {
        seed,
        numRuns: isLongRun ? 200 : 5,
        unbiased: true,
        includeErrorInReport: true,
      });
    });
  },
);
