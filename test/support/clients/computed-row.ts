import type { TestDatabase } from '../test-database';
import { openPrisma } from './prisma';

/** Reads a row through a Prisma client whose extension computes the field `mention`. */
export async function readComputedRow(database: TestDatabase): Promise<object> {
  await database.query(`CREATE TABLE IF NOT EXISTS account AS SELECT gen_random_uuid() AS id, 'ada' AS handle`);
  const prisma = openPrisma(database.url, require);
  const mention = { needs: { handle: true }, compute: ({ handle }: { handle: string }) => `@${handle}` };
  try {
    return await prisma.$extends({ result: { account: { mention } } }).account.findFirst();
  } finally {
    await prisma.$disconnect();
  }
}
