import { randomInt } from 'node:crypto';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { Client } from 'pg';
import { createTestCa } from '../../../support/certificates';
import type { Handle, Worker } from '../contender';
import type { Handled } from '../worker-process';
import type { ReceiverOrder } from './receiver-process';

export const behaviours = ['ok', 'dead', 'slow', 'limited'] as const;

/** How an endpoint responds: the first part of its path. */
export type Behaviour = (typeof behaviours)[number];

/**
 * The address and the certificates of the receiver. They are stored in the database, since endpoints are registered
 * there.
 */
export interface Receiver extends ReceiverOrder {
  readonly ca: string;
}

/** The receiver's name server resolves every name under this domain to the receiver. */
export const domain = 'hooks.example.test';

export const urlOf = ({ port }: Receiver, behaviour: Behaviour, name: string, host = '127.0.0.1'): string =>
  `https://${host}:${port}/${behaviour}/${name}`;

/** Chooses a port and creates the certificates. */
export async function newReceiver(): Promise<Receiver> {
  const ca = await createTestCa();
  // Below the range from which systems take ports for connections, so that it is still free when the receiver starts.
  const port = randomInt(20_000, 30_000);
  return { ...(await ca.issue({ hosts: ['127.0.0.1', `*.${domain}`] })), ca: ca.certificate, port };
}

export async function setUpReceiver(url: string): Promise<void> {
  const receiver = await newReceiver();
  await query(url, 'CREATE TABLE bench_receiver (receiver jsonb NOT NULL)');
  await query(url, 'INSERT INTO bench_receiver VALUES ($1)', [receiver]);
}

export async function receiverOf(url: string): Promise<Receiver> {
  const [row] = await query<{ receiver: Receiver }>(url, 'SELECT receiver FROM bench_receiver');
  return row!.receiver;
}

/** @param handle called with the number of each message and the time when it arrived */
export async function startReceiver(
  order: ReceiverOrder,
  handle: Handle,
): Promise<Worker & { readonly nameServer: string }> {
  const child = fork(join(__dirname, 'receiver-process.js'));
  child.send(order);
  const [nameServer] = (await once(child, 'message')) as [string];
  child.on('message', (handled: Handled) => {
    for (const [n, at] of handled) void handle(n, at);
  });
  return {
    nameServer,
    async stop() {
      child.disconnect();
      // Its CPU time counts as that of the bench only after it has ended.
      await once(child, 'exit');
    },
  };
}

async function query<Row extends object>(url: string, text: string, values: unknown[] = []): Promise<Row[]> {
  const client = new Client({ connectionString: url });
  await client.connect();
  try {
    return (await client.query<Row>(text, values)).rows;
  } finally {
    await client.end();
  }
}
