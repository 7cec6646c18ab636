import type { Type } from '@nestjs/common';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule, type DeliveriesOptions, DeliveryRecorder } from 'nest-deliveries';
import { startApp, testPace, type TestOptions } from '../../../support/deliveries-app';
import { asApplication, useApplications } from '../../../support/handlers/named-applications';
import { withEnvironment } from '../../../support/with-environment';

export interface Deployed extends DeliveriesOptions, Pick<TestOptions, 'imports'> {
  /** The entry script. Default: `main`. */
  readonly application?: string;
  /** The value of `NODE_ENV`. Default: `production`. */
  readonly env?: 'production' | 'staging' | 'none';
  /** TypeORM's option `schema`. */
  readonly ownSchema?: string;
  readonly url?: string;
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
    const module = await withEnvironment({ NODE_ENV }, () => asApplication(application, start));
    let closed: Promise<void> | undefined;
    return fixture.keep({ module, recorder: module.get(DeliveryRecorder), close: () => (closed ??= module.close()) });
  }
  const reports = () =>
    fixture.database.query<{ application: string; application_schema: string }>(
      'SELECT * FROM deliveries.delivery_processes ORDER BY started_at',
    );
  return { ...fixture, deploy, reports };
}
