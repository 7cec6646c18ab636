import type { DeliveriesOptions } from 'nest-deliveries';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { endOf, type TsChildOptions } from '../../support/ts-child';

export interface Task {
  readonly url: string;
  /** The text of the keyring. */
  readonly keys: string;
  readonly ca: string;
  readonly deliveries: Pick<DeliveriesOptions, 'migrate' | 'workers' | 'channels' | 'pollInterval'>;
}

export type Command =
  | { readonly do: 'create'; readonly tenant: string; readonly url: string }
  | { readonly do: 'publish'; readonly tenant: string; readonly key: string; readonly commitsEarly?: boolean }
  | { readonly do: 'clean up' };

export interface PublisherProcess {
  /** One at a time. */
  run(command: Command): Promise<any>;
  /** Rejects with its output when the process ends. */
  readonly died: Promise<never>;
  stop(): Promise<unknown>;
}

/**
 * Starts `publisher.child.ts`.
 *
 * @param spawn `spawnTs`, or the same for a release
 */
export async function startPublisher(
  spawn: (file: string, options: TsChildOptions) => ChildProcess,
  task: Task,
  env: Readonly<Record<string, string>> = {},
): Promise<PublisherProcess> {
  const child = spawn('test/webhooks/support/publisher.child.ts', { env: { TASK: JSON.stringify(task), ...env } });
  const ended = endOf(child);
  const died = ended.then(({ stdout, stderr }) => Promise.reject(new Error(`The process ended:\n${stdout}${stderr}`)));
  const answer = async (): Promise<unknown> => (await Promise.race([once(child, 'message'), died]))[0].result;
  await answer();
  return {
    run(command) {
      child.send(command);
      return answer();
    },
    died,
    stop() {
      child.kill('SIGKILL');
      return ended;
    },
  };
}
