// The application runs at SERIALIZABLE, and names that level in none of its calls.
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { openTransaction } from '../../../../libs/queue/src';
import { gate } from '../../../support/until';
import { type ShopOptions, type Stack, useShops, write } from './ordinary-code/shop';
import { outcomeOf, paid } from './support';

const fixture = useShops();
const noteLevel = (tx: any) =>
  openTransaction(tx).query("INSERT INTO notes VALUES (current_setting('transaction_isolation'))", []);
const handler = handlerOf(
  orderPaid,
  { name: 'a', transactional: true },
  async (_, { tx }) => void (await noteLevel(tx)),
);
const notes = async () => (await fixture.database.query('SELECT text FROM notes')).map(({ text }) => text);

const byOption = { typeorm: { isolationLevel: 'SERIALIZABLE' } };
// TypeORM 0.3 has no such option.
const hasOption = !require('typeorm').Connection;
const setUps: [string, Stack, ShopOptions?][] = [
  ["the role's default", 'TypeORM'],
  ["the role's default", 'typeorm-transactional'],
  ["the role's default", 'pg'],
  ["TypeORM's isolationLevel", 'TypeORM', byOption],
  ["TypeORM's isolationLevel", 'typeorm-transactional', byOption],
];

describe.each(
  setUps.filter(([, , options]) => hasOption || !options).map(([how, stack, options]) => ({ how, stack, options })),
)('by $how, with $stack', ({ stack, options }) => {
  const shop = fixture.share(async () => {
    const { database } = fixture;
    const level = options ? 'DEFAULT' : 'serializable';
    await database.query(
      `ALTER ROLE CURRENT_USER IN DATABASE ${database.name} SET default_transaction_isolation = ${level}`,
    );
    return await fixture.start(stack, { ...options, run: ['handlers'], providers: [handler] });
  });

  it('recorder.transaction books the last seat once', async () => {
    const counted = [gate(), gate()];
    const book = (guest: number) =>
      shop().recorder.transaction(async (tx) => {
        const booked = await openTransaction(tx).query('SELECT FROM notes', []);
        counted[guest]!.open();
        await Promise.all(counted.map(({ passed }) => passed));
        if (booked.length === 0) await write(tx, guest);
      });

    const outcomes = await Promise.all([outcomeOf(book(0)), outcomeOf(book(1))]);

    expect(outcomes).toContainEqual(expect.objectContaining({ code: '40001' }));
    expect(await notes()).toHaveLength(1);
  });

  it('recorder.transaction uses a lower level if its caller names one', async () => {
    await shop().recorder.transaction(noteLevel, { isolation: 'READ COMMITTED' });

    expect(await notes()).toEqual(['read committed']);
  });

  it('a transactional handler runs at READ COMMITTED', async () => {
    await shop().recorder.emit(paid);

    await fixture.ended();
    expect(await notes()).toEqual(['read committed']);
  });
});
