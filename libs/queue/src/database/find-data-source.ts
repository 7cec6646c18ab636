// Decides whether a module uses the application's TypeORM `DataSource`, or only the option `connection`.
import type * as TypeOrm from 'typeorm';
import type { InjectionToken } from '@nestjs/common';
import type { PoolConfig } from 'pg';
import type { DataSource } from 'typeorm';
import { continueWithoutPackage, isStandaloneCommand } from '../../../options/src';
import { postgresOptionsOf } from './connections/connection-options';
import { DeliveriesOptionsError } from '../core/errors';

/** Returns TypeORM's class `DataSource` as an injection token, or undefined if TypeORM is not installed. */
export function dataSourceClass(): InjectionToken | undefined {
  if (isStandaloneCommand()) return undefined;
  try {
    return (require('typeorm') as typeof TypeOrm).DataSource;
  } catch (error) {
    return continueWithoutPackage('typeorm', error);
  }
}

/**
 * Checks that the module has a database, and returns the TypeORM `DataSource` to use.
 *
 * @param token the option `dataSource`
 * @returns undefined if the option `connection` is enough
 * @throws DeliveriesOptionsError that says what to import or pass, instead of Nest's generic error
 */
export function checkDataSource(
  dataSource: DataSource | undefined,
  token: InjectionToken | undefined,
  connection: PoolConfig | undefined,
): DataSource | undefined {
  // The application may use TypeORM for another database than this one.
  if (token === undefined && connection && dataSource?.options.type !== 'postgres') return undefined;
  if (dataSource) {
    // This throws unless the data source is for PostgreSQL.
    postgresOptionsOf(dataSource);
    return dataSource;
  }
  if (token !== undefined) {
    const tokenName = typeof token === 'function' ? `the class ${token.name}` : JSON.stringify(token.toString());
    throw new DeliveriesOptionsError(
      `DeliveriesModule: dataSource must be the injection token of a TypeORM DataSource; nothing is provided under ${tokenName}. Import ` +
        "TypeOrmModule.forRoot(…) in the root module, or pass dataSource: getDataSourceToken('name') for a named one.",
    );
  }
  throw new DeliveriesOptionsError(
    'DeliveriesModule needs a database, and has neither a connection nor a DataSource. Set connection: process.env.DATABASE_URL (and ' +
      'that variable). With TypeORM, import TypeOrmModule.forRoot(…) in the root module instead, or pass the token of a named ' +
      "DataSource, as in dataSource: getDataSourceToken('name').",
  );
}
