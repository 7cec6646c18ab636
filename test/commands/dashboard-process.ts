import type { ChildProcess } from 'node:child_process';
import { endOf, type TsChildEnd } from '../support/ts-child';

/** A running `nest-deliveries dashboard`. */
export interface DashboardProcess {
  /** The link that the command has printed. */
  readonly link: string;
  /** Sends the signal of Ctrl-C, and waits for the end. */
  readonly close: () => Promise<TsChildEnd>;
}

/** Waits until the command in this child has printed its link. */
export function dashboardOf(child: ChildProcess): Promise<DashboardProcess> {
  const ended = endOf(child);
  const close = (): Promise<TsChildEnd> => {
    child.kill('SIGINT');
    return ended;
  };
  return new Promise((resolve, reject) => {
    let printed = '';
    child.stdout!.on('data', (text: string) => {
      printed += text;
      const link = /(http:\S+)\n/.exec(printed)?.[1];
      if (link !== undefined) resolve({ link, close });
    });
    ended.then((end) => reject(new Error(`The command ended early: ${JSON.stringify(end)}`)), reject);
  });
}
