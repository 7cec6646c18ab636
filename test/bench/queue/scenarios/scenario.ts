import type { Figures } from '../../part';
import type { Contender, Database } from '../contender';
import { disk, type Disk } from './disk';
import { drain, type Drain } from './drain';
import { fleet, type Fleet } from './fleet';
import { idle, type Idle } from './idle';
import { type Import, orderedImport } from './import';
import { life, type Life } from './life';
import { listsInTurns, type ListsInTurns } from './lists';
import { orders, type Orders } from './orders';
import { realWork, type RealWork } from './real-work';
import { record, type Record } from './record';
import { situationReads, type SituationReads } from './situation';
import { snapshot, type Snapshot } from './snapshot';
import { stream, type Stream } from './stream';
import { drainInTurns, type Turns } from './turns';

export type Scenario =
  | Disk
  | Drain
  | Fleet
  | Idle
  | Import
  | Life
  | ListsInTurns
  | Orders
  | RealWork
  | Record
  | SituationReads
  | Snapshot
  | Stream
  | Turns;

/** The input of a scenario: one contender and a database prepared for it. */
export interface Setting extends Database {
  readonly name: string;
  readonly contender: Contender;
  /** Set if `url` leads to a pooler. */
  readonly listenUrl?: string | undefined;
}

export function runScenario(setting: Setting, scenario: Scenario): Promise<Figures> {
  switch (scenario.kind) {
    case 'drain':
      return drain(setting, scenario);
    case 'disk':
      return disk(setting, scenario);
    case 'import':
      return orderedImport(setting, scenario);
    case 'situation':
      return situationReads(setting, scenario);
    case 'life':
      return life(setting, scenario);
    case 'lists':
      return listsInTurns(setting, scenario);
    case 'orders':
      return orders(setting, scenario);
    case 'fleet':
      return fleet(setting, scenario);
    case 'idle':
      return idle(setting, scenario);
    case 'real work':
      return realWork(setting, scenario);
    case 'record':
      return record(setting, scenario);
    case 'snapshot':
      return snapshot(setting, scenario);
    case 'turns':
      return drainInTurns(setting, scenario);
    case 'stream':
      return stream(setting, scenario);
  }
}
