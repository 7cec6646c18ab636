import { Client } from 'pg';
import { withoutNewTraces } from '../process/tracing';

/**
 * The `pg` client of the module's connections, which starts no traces. With `pg` instrumented, each poll would
 * otherwise be a separate trace.
 */
export class OwnClient extends Client {
  // Both methods have many overloads, and only pass on their arguments.
  override connect(...args: unknown[]): any {
    return withoutNewTraces(() => super.connect(...(args as [])));
  }

  override query(...args: unknown[]): any {
    return withoutNewTraces(() => super.query(...(args as [string])));
  }
}
