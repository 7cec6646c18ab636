import type { Part } from '../part';
import { adminPart } from './admin';
import { backlogPart } from './backlog';
import { batchesPart } from './batches';
import { carefulPart } from './careful';
import { diskPart } from './disk';
import { drainPart } from './drain';
import { everydayPart } from './everyday';
import { formatsPart } from './formats';
import { handlerPagesPart } from './handler-pages';
import { hostsPart } from './hosts';
import { idlePart } from './idle';
import { importPart } from './import';
import { lanesPart } from './lanes';
import { lifePart } from './life';
import { orderedPart } from './ordered';
import { outagePart } from './outage';
import { pagesPart } from './pages';
import { poolerPart } from './pooler';
import { productionParts } from './production';
import { rabbitMqPart } from './rabbitmq';
import { realWorkParts } from './real-work';
import { recordPart } from './record';
import { setUpsPart } from './set-ups';
import { slotsPart } from './slots';
import { snapshotPart } from './snapshot';
import { startPart } from './start';
import { subscribedPart } from './subscribed';
import { webhooksPart } from './webhooks';
import { wholeWayPart } from './whole-way';

const isSeparateWorker = ({ name }: Part): boolean => name === 'separate';

/** The parts that test/bench/benchmarks.md shows. */
export const publishedParts: readonly Part[] = [
  ...realWorkParts,
  everydayPart,
  setUpsPart,
  ...productionParts.filter(isSeparateWorker),
  batchesPart,
  diskPart,
  lifePart,
  idlePart,
  startPart,
];

export const parts: readonly Part[] = [
  ...publishedParts,
  ...productionParts.filter((part) => !isSeparateWorker(part)),
  carefulPart,
  wholeWayPart,
  slotsPart,
  poolerPart,
  webhooksPart,
  recordPart,
  drainPart,
  orderedPart,
  backlogPart,
  snapshotPart,
  importPart,
  outagePart,
  lanesPart,
  hostsPart,
  formatsPart,
  subscribedPart,
  rabbitMqPart,
  adminPart,
  pagesPart,
  handlerPagesPart,
];
