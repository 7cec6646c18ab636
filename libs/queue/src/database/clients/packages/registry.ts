import type { DiscoveryService } from '@nestjs/core';
import type { CallerTransactions } from '../../transaction/caller-transactions';
import type { PackageModule, TransactionPackage } from '../../transaction/transaction-package';
import { NestjsCls } from './nestjs-cls';
import { TypeOrmTransactional } from './typeorm-transactional';

/** Creates a module's adapters for the `@Transactional()` packages, in the order in which they are asked. */
export const createTransactionPackages = (
  module: PackageModule,
  discovery: DiscoveryService,
  transactions: CallerTransactions,
): TransactionPackage[] => [new TypeOrmTransactional(module), new NestjsCls(module, discovery, transactions)];
