import { Module } from '@nestjs/common';
import { DeliveriesModule, DeliveriesOptionsError } from 'nest-deliveries';
import { DataSource } from 'typeorm';
import { startApp } from '../../../../support/deliveries-app';

let mockVersion: string | undefined;
jest.mock('../../../../../libs/options/src/versions', () => ({
  ...jest.requireActual('../../../../../libs/options/src/versions'),
  findLoadedVersion: () => mockVersion,
}));

@Module({})
class Database {}

it.each([
  ['0.3.19', {}, 'but 0.3.19 is installed'],
  // A bundle has no package.json. Version 0.3.17 lacks this method.
  [undefined, { defaultReplicationModeForReads: undefined }, 'but an older version is installed'],
])('TypeORM %s stops the start', async (version, members, text) => {
  mockVersion = version;
  const dataSource = Object.assign(new DataSource({ type: 'postgres', host: '/nonexistent' }), members);
  const database = {
    module: Database,
    global: true,
    providers: [{ provide: DataSource, useValue: dataSource }],
    exports: [DataSource],
  };

  const error = await startApp({ imports: [database, DeliveriesModule.forRoot({ run: [] })] }).catch(
    (thrown) => thrown,
  );

  expect(error).toBeInstanceOf(DeliveriesOptionsError);
  expect(error.message).toContain(`needs TypeORM 0.3.20 or newer, ${text}`);
});
