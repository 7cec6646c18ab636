import type { Type } from '@nestjs/common';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule, type DeliveriesOptions, DeliveryRecorder } from 'nest-deliveries';
import { startApp, testPace, type TestOptions } from '../../../support/deliveries-app';
import { asApplication, useApplications } from '../../../support/handlers/named-applications';

export interface Deployed extends DeliveriesOptions, Pick<TestOptions, 'imports'> {
  /** The entry script. Default: `main`. */
  readonly application?: string;
  /** The value of `NODE_ENV`. Default: `production`. */
  readonly env?: 'production' | 'staging' | 'none';
  /** TypeORM's option `schema`. */
  readonly ownSchema?: string;
  readonly url?: string;
}

const ownNodeEnv = process.env.NODE_ENV;
let runningStarts = 0;

/**
 * Sets `NODE_ENV` until the last of the overlapping starts has ended. It changes only this file's copy of the
 * environment, because the real one is shared with the worker's later files.
 */
async function withNodeEnv<T>(value: string | undefined, start: () => Promise<T>): Promise<T> {
  if (value === undefined) delete process.env.NODE_ENV;
  else process.env.NODE_ENV = value;
  runningStarts += 1;
  try {
    return await start();
  } finally {
    runningStarts -= 1;
    if (runningStarts === 0) process.env.NODE_ENV = ownNodeEnv;
  }
}

/** `useApplications` for processes that differ in `NODE_ENV` and in the schema of their own tables. */
export function useEnvironments() {
  const fixture = useApplications();
  async function deploy(providers: Type[], deployed: Deployed = {}) {
    const { application = 'main', env = 'production', ownSchema, imports = [], ...rest } = deployed;
    const { url = fixture.database.url, ...options } = rest;
    const start = () =>
      startApp({
        imports: [
          TypeOrmModule.forRoot({ type: 'postgres', url, schema: ownSchema }),
          DeliveriesModule.forRoot({ ...testPace, ...options }),
          ...imports,
        ],
        providers,
      });
    const NODE_ENV = env === 'none' ? undefined : env;
    const module = await withNodeEnv(NODE_ENV, () => asApplication(application, start));
    let closed: Promise<void> | undefined;
    return fixture.keep({ module, recorder: module.get(DeliveryRecorder), close: () => (closed ??= module.close()) });
  }
  const reports = () =>
    fixture.database.query<{ application: string; application_schema: string }>(
      'SELECT * FROM deliveries.delivery_processes ORDER BY started_at',
    );
  return { ...fixture, deploy, reports };
}
