import { Client, type ClientBase, type ClientConfig } from 'pg';
import { propertyOf } from '../../core/thrown/thrown';
import { withoutNewTraces } from '../../core/process/tracing';
import { noteFailedConnect } from './connection-refusals';
import { notingErrors } from './missing-password';
import { noteUnusableCertificates, noteUnusableOptions } from './tls-errors';

/** The clients whose options `pg` has refused, each with the error. */
const optionErrors = new WeakMap<OwnClient, unknown>();

/** Options that `pg` always accepts, regardless of the environment. */
const placeholderOptions = { ssl: false, sslnegotiation: 'postgres' } as ClientConfig;

/**
 * The `pg` client of the module's connections. It differs from `Client` in three ways:
 *
 * - It starts no traces. With `pg` instrumented, each poll would otherwise be a separate trace.
 * - The errors of a function for the password are marked, so that they aren't taken for an outage of the server.
 * - Only `connect` fails. `Client` reads certificate files in its constructor, and a pool also creates clients in
 *   callbacks, where an error would end the process.
 */
export class OwnClient extends Client {
  constructor(config?: ClientConfig) {
    try {
      super(config);
    } catch (error) {
      super(placeholderOptions);
      noteUnusableOptions(error);
      optionErrors.set(this, error);
    }
    const password: unknown = this.password;
    if (typeof password === 'function') Reflect.set(this, 'password', notingErrors(password.bind(this)));
  }

  // Both methods have several overloads.
  override connect(callback?: (error: any, client?: any) => void): any {
    if (!callback) {
      return new Promise((resolve, reject) => this.connect((error) => (error ? reject(error) : resolve(this))));
    }
    const done = (error: unknown): void => {
      noteFailedConnect(error, this.password);
      noteUnusableCertificates(error, this.ssl);
      callback(error, error ? undefined : this);
    };
    try {
      if (optionErrors.has(this)) throw optionErrors.get(this);
      withoutNewTraces(() => super.connect(done));
    } catch (error) {
      process.nextTick(done, error);
    }
    return undefined;
  }

  override query(...args: unknown[]): any {
    return withoutNewTraces(() => super.query(...(args as [string])));
  }
}

/**
 * Closes a connection's socket. The driver would wait for the server to close it, which a frozen one never does.
 * `pg-native` has no such socket, and doesn't wait.
 */
export function destroySocket(client: ClientBase): void {
  const socket = propertyOf(propertyOf(client, 'connection'), 'stream') as { destroy(): void } | undefined;
  socket?.destroy();
}
