// Plays the runs that `Simulator` sends, one at a time. It needs its own process, because it replaces globals.
import { connectThrough } from './driver/pg-stream';
import 'reflect-metadata';
import { createHash } from 'node:crypto';
import { on } from 'node:events';
import type { Client } from 'pg';
import { replaceGlobals } from './driver/globals';
import { Network } from './driver/network';
import { Server, virtualTimeSql } from './driver/server';
import { VirtualSocket } from './driver/virtual-socket';
import { resetWorld, world } from './driver/world';
import { plantedFaults } from './planted-faults';
import type { AnyRun, Traced } from './simulator';
import type { PlaySettings } from './stage/play';

const template = 'migrated';
const finalRowsSql = `
  SELECT ctid, id, status, attempts, due_at::text, settled_at::text FROM deliveries.deliveries ORDER BY id`;

async function simulate(server: Server, control: Client, run: AnyRun, settings: PlaySettings): Promise<Traced<object>> {
  const { latencyMs = 0.1, lostNotifications = 0 } = 'plan' in run ? run.plan : {};
  const playOn = loadPlay(run, settings);
  resetWorld(run.seed);
  const network = new Network(server, control, { latencyMs, lostNotifications });
  connectThrough(() => new VirtualSocket(network));
  const result = await world.simulate(() => playOn(network)).finally(() => network.close());
  const { rows } = await control.query(finalRowsSql);
  const hash = createHash('sha256').update(JSON.stringify([world.trace, rows]));
  return {
    ...result,
    traceHash: hash.digest('hex').slice(0, 16),
    trace: 'plan' in run && run.withTrace ? world.trace : undefined,
    isReplayable: network.races === 0,
  };
}

/** The library is loaded only now, so that it finds the replaced globals. */
function loadPlay(run: AnyRun, settings: PlaySettings): (network: Network) => Promise<object> {
  if ('plan' in run) {
    const { play } = require('./stage/play') as typeof import('./stage/play');
    return (network) => play(run.plan, network, settings);
  }
  if ('throttling' in run) {
    const { play } = require('./throttling/play') as typeof import('./throttling/play');
    return (network) => play(run.throttling, network, settings.database);
  }
  if ('outage' in run) {
    const { play } = require('./outages/play') as typeof import('./outages/play');
    return (network) => play(run.outage, network, settings.database);
  }
  const { play } = require('../workers/turns/support/play') as typeof import('../workers/turns/support/play');
  return ({ server: { address } }) =>
    play(run.backlog, `postgres://${address.user}@${address.host}:${address.port}/${settings.database}`);
}

async function createTemplate(server: Server, admin: Client): Promise<void> {
  await admin.query(`CREATE DATABASE ${template}`);
  const control = await server.connect(template);
  await control.query(virtualTimeSql);
  const plan = { workers: 0, webServers: 1, durationMs: 0, lanes: [] };
  await simulate(server, control, { seed: 0, plan }, { database: template, moduleOptions: { migrate: true } });
  // Otherwise each copy would take itself for a restored backup, and pause.
  await control.query('DELETE FROM deliveries.database_identity');
  await control.end();
}

async function playInNewDatabase(server: Server, admin: Client, run: AnyRun): Promise<Traced<object>> {
  const database = 'run';
  await admin.query(`CREATE DATABASE ${database} TEMPLATE ${template}`);
  const control = await server.connect(database);
  try {
    return await simulate(server, control, run, {
      database,
      ...('plan' in run && run.fault && plantedFaults[run.fault]),
    });
  } finally {
    await control.end();
    await admin.query(`DROP DATABASE ${database} (FORCE)`);
  }
}

async function main(): Promise<void> {
  const runs = on(process, 'message') as AsyncIterable<[AnyRun]>;
  process.once('disconnect', () => process.exit());
  // Every application listens for signals.
  process.setMaxListeners(0);
  const server = await Server.start();
  const admin = await server.connect('postgres');
  replaceGlobals();
  await createTemplate(server, admin);
  for await (const [run] of runs) {
    process.send?.(await playInNewDatabase(server, admin, run));
  }
}

void main();
