import { spawn } from 'node:child_process';
import { createTestDatabase } from '../../support/test-database';
import { endOf } from '../../support/ts-child';

// Other tests run the source through swc. This one runs what `npm run build` has compiled with TypeScript, as in the package.
const program = `
require('reflect-metadata');
const { DataSource } = require('typeorm');
const { NestFactory } = require('@nestjs/core');
const { TypeOrmModule } = require('@nestjs/typeorm');
const transactional = require('typeorm-transactional');
const { DeliveriesModule, DeliveryRecorder } = require('./dist/libs/deliveries/src');

transactional.initializeTransactionalContext();
const typeorm = TypeOrmModule.forRootAsync({
  useFactory: () => ({ type: 'postgres', url: process.env.DATABASE_URL }),
  dataSourceFactory: async (options) => transactional.addTransactionalDataSource(new DataSource(options)),
});
const root = { module: class {}, imports: [typeorm, DeliveriesModule.forRoot()] };
NestFactory.createApplicationContext(root, { logger: false }).then(async (app) => {
  console.log(await app.get(DeliveryRecorder).transaction(async (tx) => tx === app.get(DataSource).manager));
  await app.close();
});`;

test('the compiled code opens transactions through typeorm-transactional', async () => {
  const database = await createTestDatabase();
  const env = { ...process.env, DATABASE_URL: database.url, FORCE_COLOR: '0' };
  const { stdout, stderr } = await endOf(spawn(process.execPath, ['-e', program], { env }));
  await database.drop();
  expect({ stdout, stderr }).toEqual({ stdout: 'true\n', stderr: '' });
});
