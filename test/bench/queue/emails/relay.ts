import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createTransport, type Transporter } from 'nodemailer';
import type { Worker } from '../contender';
import type { Handled } from '../worker-process';

/** An SMTP server, with a pool of connections to it. */
export interface Relay extends Worker {
  readonly transporter: Transporter;
  /** Returns when the last byte of each email arrived, for the emails since the previous call. */
  takeArrivals(): Promise<Handled>;
}

/** @param meanDelayMs how long the relay takes to accept an email, on average */
export async function startRelay(meanDelayMs: number, maxConnections: number): Promise<Relay> {
  const child = fork(join(__dirname, 'relay-process.js'), [String(meanDelayMs)], { execArgv: [] });
  const [port] = (await once(child, 'message')) as [number];
  // By default, nodemailer reconnects after 100 emails, which would fall into some rounds and not into others.
  const transporter = createTransport({ host: '127.0.0.1', port, pool: true, maxConnections, maxMessages: Infinity });
  return {
    transporter,
    async takeArrivals() {
      child.send('report');
      const [arrivals] = (await once(child, 'message')) as [Handled];
      return arrivals;
    },
    async stop() {
      transporter.close();
      child.disconnect();
      // Its CPU time counts as that of the bench only after it has ended.
      await once(child, 'exit');
    },
  };
}
