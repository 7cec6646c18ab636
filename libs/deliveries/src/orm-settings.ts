// Refuses the settings of an ORM with which the application would lose work.
import { types } from 'node:util';
import type { DiscoveryService } from '@nestjs/core';
import type { DataSource } from 'typeorm';
import { DeliveriesOptionsError, type Queue, resolveWithPg } from '../../queue/src';

/**
 * Makes an application with TypeORM's replicas choose where it reads. The module doesn't send an attempt's reads to the
 * primary by itself, because a read beside the attempt's own transaction could then exhaust that pool.
 *
 * @throws DeliveriesOptionsError
 */
export function requireReplicationMode({ options }: DataSource): void {
  const replication = options.type === 'postgres' ? options.replication : undefined;
  if (!replication?.slaves?.length || replication.defaultMode) return;
  throw new DeliveriesOptionsError(
    "DeliveriesModule: TypeORM reads from a replica by default, where a handler may not find its event's rows yet. Set " +
      "defaultMode: 'master' in replication. If your handlers and channels only read through tx or the primary, set defaultMode: 'slave'.",
  );
}

/** The parts of a `MikroORM` that are read here. */
interface MikroOrm {
  readonly config: {
    get(option: 'dbName'): string | undefined;
    get(option: 'schemaGenerator'): { ignoreSchema?: string[]; skipTables?: (string | RegExp)[] };
    getPlatform(): { getDefaultSchemaName(): string | undefined };
  };
}

/** Whether a provider is a `MikroORM` of any driver, under any token. A proxy may throw when it is inspected. */
const isMikroOrm = (instance: unknown): instance is MikroOrm =>
  !types.isProxy(instance) &&
  /MikroORM$/.test(Object.getPrototypeOf(Object(instance))?.constructor?.name) &&
  'config' in Object(instance);

/**
 * Makes sure that no `MikroORM` of the application manages the module's tables. It drops the tables that it doesn't
 * know from every schema of its database.
 *
 * @throws DeliveriesOptionsError
 */
export function requireIgnoredSchema(discovery: DiscoveryService, queue: Queue): void {
  const { schema } = queue.options;
  const instances: unknown[] = discovery.getProviders().map(({ instance }) => instance);
  for (const { config } of instances.filter(isMikroOrm)) {
    const isPostgres = config.getPlatform().getDefaultSchemaName() === 'public';
    const database = config.get('dbName');
    if (!isPostgres || (database && database !== resolveWithPg(queue.connection)?.database)) continue;
    const { ignoreSchema = [], skipTables = [] } = config.get('schemaGenerator');
    // An application that shares its own schema with the module has to list the tables instead.
    const skipsTables = skipTables.some(
      (name) => name === 'deliveries' || (name instanceof RegExp && name.test('deliveries')),
    );
    if (ignoreSchema.includes(schema) || skipsTables) continue;
    throw new DeliveriesOptionsError(
      "DeliveriesModule: MikroORM's schema:update and new migrations would drop the module's tables. Add " +
        `schemaGenerator: { ignoreSchema: ['${schema}'] } to its options, also in the configuration of its CLI. If that schema ` +
        "has your own tables too, list the module's tables in skipTables instead.",
    );
  }
}
