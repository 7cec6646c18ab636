// Stands in for the output of `prisma generate`: Prisma's real runtime, with the types that the example uses.
import { prismaClientClass } from '../../../support/clients/prisma';

export declare namespace Prisma {
  interface TransactionClient {
    $queryRawUnsafe<T>(query: string, ...values: unknown[]): Promise<T>;
    readonly account: {
      create(args: { data: { handle: string } }): Promise<{ id: string }>;
    };
    $executeRaw(query: TemplateStringsArray, ...values: unknown[]): Promise<number>;
  }
}

interface Client extends Prisma.TransactionClient {
  $transaction<T>(work: (tx: Prisma.TransactionClient) => Promise<T>, options?: { timeout: number }): Promise<T>;
  $disconnect(): Promise<void>;
}

export const PrismaClient: new (options: { adapter: object }) => Client = prismaClientClass(require);
