import { SetMetadata } from '@nestjs/common';
import { DeliveriesModule, DeliveriesOptionsError } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { Registry } from 'prom-client';
import { DataSource } from 'typeorm';
import { adminOptions } from '../../../libs/admin/src/admin-options';
import { HeadersGuard } from '../../../libs/admin/src/dashboard/headers.guard';
import { optionDefaults, resolveOptions } from '../../../libs/deliveries/src/deliveries.options';
import { namesOf, type OptionRow, type OptionTable } from '../option-table';

/** Reads the options as a start does. */
export function startDeliveries(options: object): void {
  DeliveriesModule.forRoot(options);
  resolveOptions(options);
}

/** The nested options of one option. */
function within<Name extends string>(option: string, rows: Record<Name, OptionRow>): OptionTable {
  return {
    of: `DeliveriesModule: ${option}`,
    names: namesOf(rows),
    errors: [DeliveriesOptionsError],
    enough: {},
    rows,
    start: (options) => startDeliveries({ [option]: options }),
  };
}

const guards = [{ canActivate: () => true }];
const isOperator = () => true;

const options: OptionTable = {
  of: 'DeliveriesModule',
  names: Object.keys(optionDefaults),
  errors: [DeliveriesOptionsError],
  enough: { standaloneCalls: 'direct' },
  start: startDeliveries,
  rows: {
    schema: {
      takes: ['deliveries', '_a1', 'a'.repeat(63)],
      refuses: [
        ['a'.repeat(64), '1 to 63'],
        ['1a', 'digit'],
      ],
    },
    migrate: { takes: [true], sense: ['true', 'false'] },
    dataSource: {
      takes: ['billingDataSource', DataSource, Symbol('billing')],
      sense: ['some text', 'a function', 'a symbol'],
      refuses: [[new DataSource({ type: 'postgres' }), 'must be an injection token']],
    },
    name: {
      takes: ['billing', 'a'.repeat(40)],
      refuses: [
        ['of/us', 'must be a letter'],
        ['a'.repeat(41), 'up to 39'],
      ],
    },
    run: { takes: [['email'], []], sense: ['an empty list'], refuses: [['email webhooks', "Write run: ['email']"]] },
    paused: { takes: [true, false], sense: ['true', 'false'] },
    workers: {
      takes: [0, 100],
      refuses: [
        [101, 'from 0 to 100'],
        ['two', 'got "two"'],
      ],
    },
    concurrency: {
      takes: [1, 10_000],
      refuses: [
        [0, 'from 1 to 10000'],
        [10_001, 'from 1 to 10000'],
      ],
    },
    pollInterval: {
      takes: [10, '1h'],
      refuses: [
        [9, 'from 10 ms'],
        ['61m', 'to 3600000 ms'],
        ['1 M', 'got "1 M"'],
      ],
    },
    sendTimeout: {
      takes: [1, '1d'],
      refuses: [
        [0, 'from 1 ms'],
        ['25h', 'to 86400000 ms'],
      ],
    },
    lease: {
      takes: [1, '1d'],
      refuses: [
        [0, 'from 1 ms'],
        ['25h', 'to 86400000 ms'],
      ],
    },
    retry: { takes: [{ first: '1s', max: '1s' }], sense: ['an empty object'] },
    retention: { takes: ['manual', { failed: '90d' }], sense: ['an empty object'] },
    cleanUpInterval: { takes: [false, '1s', '1d'], sense: ['false'], refuses: [[999, 'from 1000 ms']] },
    shutdownGrace: { takes: [0, '1h'], sense: ['a fraction'], refuses: [['61m', 'to 3600000 ms']] },
    metrics: { takes: [false, { prefix: 'shop_' }], sense: ['false', 'an empty object'] },
    health: { takes: [{ timeout: '1s' }], sense: ['an empty object'] },
    errorDetails: { takes: [true, false], sense: ['true', 'false'] },
    logAttempts: { takes: ['all', 'unsuccessful', 'none'], refuses: [['some', 'must be one of "all"']] },
    standaloneCalls: { takes: ['transaction', 'direct'], refuses: [['pool', 'must be one of']] },
    nestedTransactions: { takes: ['join', 'separate'], refuses: [['nested', 'must be one of']] },
    handlerTransactions: { takes: [1, 1_000], refuses: [[0, 'from 1 to 1000']] },
    poolSize: {
      takes: [1, 100],
      refuses: [
        [0, 'from 1 to 100'],
        [101, 'from 1 to 100'],
      ],
    },
    connection: {
      takes: [{ port: 6432 }, 'postgres://localhost/shop', 'postgresql://localhost/shop'],
      sense: ['an object', 'an empty object'],
      refuses: [['mysql://localhost/shop', 'must be a PostgreSQL URL']],
      secret: true,
    },
    transaction: { takes: [(run: (tx: object) => unknown) => run({})], sense: ['a function'] },
    listen: { takes: [true, false, { connection: {} }], sense: ['true', 'false'], secret: true },
    admin: { takes: [{ guards, isOperator }] },
    handlers: { takes: [{ sendTimeout: '5m', concurrency: 50 }], sense: ['an empty object'] },
    // Unknown channels can only be detected after all channels have been found.
    channels: { takes: [{ email: {} }], sense: ['an object', 'an empty object'] },
  },
};

const admin: OptionTable = {
  of: 'DeliveriesModule: admin',
  names: Object.keys(adminOptions),
  errors: [DeliveriesOptionsError],
  enough: { guards, isOperator },
  start: (given) => startDeliveries({ admin: given }),
  rows: {
    guards: {
      takes: [guards, [HeadersGuard]],
      required: true,
      refuses: [
        [[], 'Without one, anyone'],
        [[5], 'list'],
      ],
    },
    isOperator: { takes: [isOperator], required: true, sense: ['a function'] },
    decorators: { takes: [[], [SetMetadata('roles', ['admin'])]], sense: ['an empty list'] },
    imports: { takes: [[DeliveriesCommandModule]], sense: ['a list', 'an empty list'] },
    path: {
      takes: ['ops', '/ops/queue/'],
      refuses: [
        ['a b', 'plain path segments'],
        ['a//b', 'plain path segments'],
      ],
    },
    actor: { takes: [() => 'ada'], sense: ['a function'] },
    canSeePayload: { takes: [() => true], sense: ['a function'] },
    canAct: { takes: [() => true], sense: ['a function'] },
    environment: {
      takes: ['staging', 'x'.repeat(400)],
      sense: ['no text', 'some text'],
      refuses: [
        ['x'.repeat(401), 'at most 400'],
        ['two\nlines', 'one line'],
      ],
    },
    api: { takes: [false], sense: ['true', 'false'] },
    dashboard: { takes: [false], sense: ['true', 'false'] },
    openApi: { takes: [false], sense: ['true', 'false'] },
    signInPage: { takes: [true], sense: ['true', 'false'] },
  },
};

const retention = {
  takes: [0, '3650d', 'manual'],
  sense: ['a fraction'],
  refuses: [['3651d', 'to 315360000000 ms']],
} as const satisfies OptionRow;

export const deliveriesTables: OptionTable[] = [
  options,
  admin,
  {
    ...within('retry', {
      first: {
        takes: [1, '1h'],
        refuses: [
          [0, 'from 1 ms'],
          ['25h', 'to 86400000 ms'],
        ],
      },
      max: { takes: [1, '30d'], refuses: [['31d', 'to 2592000000 ms']] },
    }),
    contradictions: [[{ first: '2h', max: '1h' }, 'retry.first must be at most retry.max (3600000 ms)']],
  },
  within('retention', { succeeded: retention, failed: retention, cancelled: retention, events: retention }),
  within('health', {
    maxPendingAge: { takes: ['1s', '3650d'], refuses: [[999, 'from 1000 ms']] },
    timeout: {
      takes: [100, '1m'],
      refuses: [
        [99, 'from 100 ms'],
        ['61s', 'to 60000 ms'],
      ],
    },
  }),
  within('metrics', {
    prefix: {
      takes: ['shop_', ''],
      sense: ['no text'],
      refuses: [
        ['1a', 'letters, digits'],
        ['a-b', 'letters, digits'],
      ],
    },
    queue: {
      takes: ['billing', 'Billing (EU)'],
      sense: ['some text'],
      refuses: [
        ['two\nlines', 'one line'],
        ['b'.repeat(101), '1 to 100 characters'],
      ],
    },
    registry: { takes: [new Registry()], refuses: [['default', 'must be a prom-client Registry']] },
  }),
  {
    ...within('listen', {
      connection: { takes: [{ port: 5432 }], required: true, sense: ['an object', 'an empty object'], secret: true },
    }),
    enough: { connection: {} },
  },
  {
    of: 'DeliveriesCommandModule',
    names: ['name'],
    errors: [DeliveriesOptionsError],
    enough: {},
    start: (given) => DeliveriesCommandModule.forRoot(given),
    rows: { name: options.rows.name! },
  },
];
