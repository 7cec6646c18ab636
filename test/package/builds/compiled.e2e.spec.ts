import { spawn } from 'node:child_process';
import { useApp } from '../../support/fixture';
import { endOf } from '../../support/ts-child';
import { packPackage } from '../consumer/support/tarball';

// Other tests run the source through swc. This one runs the package, which TypeScript has compiled. As with `npm link`,
// it is outside `node_modules`.
const program = `
require('reflect-metadata');
const { DataSource } = require('typeorm');
const { NestFactory } = require('@nestjs/core');
const { TypeOrmModule } = require('@nestjs/typeorm');
const transactional = require('typeorm-transactional');
const { DeliveriesModule, DeliveryHandler, DeliveryRecorder, DeliveryWorkers, deliveryEvent } = require('nest-deliveries');

const asked = deliveryEvent('asked');
class Jobs {
  run() {
    deliveryEvent('');
  }
}
const run = Object.getOwnPropertyDescriptor(Jobs.prototype, 'run');
DeliveryHandler(asked, { name: 'job', maxAttempts: 1 })(Jobs.prototype, 'run', run);

transactional.initializeTransactionalContext();
const typeorm = TypeOrmModule.forRootAsync({
  useFactory: () => ({ type: 'postgres', url: process.env.DATABASE_URL }),
  dataSourceFactory: async (options) => transactional.addTransactionalDataSource(new DataSource(options)),
});
const root = { module: class {}, imports: [typeorm, DeliveriesModule.forRoot({ run: [] })], providers: [Jobs] };
NestFactory.createApplicationContext(root, { logger: false }).then(async (app) => {
  console.log(await app.get(DeliveryRecorder).transaction(async (tx) => tx === app.get(DataSource).manager));
  await app.get(DeliveryRecorder).emit(asked({}));
  await app.get(DeliveryWorkers).sendDue();
  await app.close();
});`;

const { database, share } = useApp({ database: 'shared' });
const end = share(async () => {
  const env = { ...process.env, DATABASE_URL: database.url, FORCE_COLOR: '0' };
  return endOf(spawn(process.execPath, ['-e', program], { env, cwd: (await packPackage()).source }));
});

test('the compiled code opens transactions through typeorm-transactional', () => {
  expect(end()).toMatchObject({ stdout: 'true\n', stderr: '' });
});

test('an error that the linked package throws has its place in the calling handler', async () => {
  expect(await database.query('SELECT place FROM deliveries.delivery_attempts')).toEqual([
    { place: expect.stringMatching(/^Jobs\.run \(/) },
  ]);
});
