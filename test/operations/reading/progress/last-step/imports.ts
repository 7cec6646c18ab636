import { deliveryEvent } from 'nest-deliveries';

/** What happens to an import. Each fault is aimed at the moment at which a last step could run early, or twice. */
export const faults = [
  'kill after the split',
  'kill after a row has recorded',
  'kill in the last step',
  'cancel of a running row',
  'retry of a failed row',
  'subscriber is down',
  'failed row',
] as const;

export type Fault = (typeof faults)[number];

export interface Import {
  readonly importId: number;
  readonly fault: Fault;
}

export type Row = Import & { readonly n: number };

export const rowsPerImport = 6;

export const importAsked = deliveryEvent<Import>('import_asked');
export const rowRead = deliveryEvent<Row>('row_read');
export const pictureFound = deliveryEvent<Row>('picture_found');
/** Only the subscribing application handles it. */
export const addressFound = deliveryEvent<Row>('address_found');

export const steps = ['split', 'row', 'row-failed', 'picture', 'address'] as const;

export const sendTimeoutMs = 4_000;

export const settings = {
  sendTimeout: sendTimeoutMs,
  lease: sendTimeoutMs + 5_000,
  retry: { first: 100, max: 300 },
  pollInterval: 250,
  migrate: false,
} as const;

/** Notes that a step has done its work. The time is that of the statement, so it orders the work of all processes. */
export const noteSql = 'INSERT INTO notes (import_id, step, counts, at) VALUES ($1, $2, $3, clock_timestamp())';
