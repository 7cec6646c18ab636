import { type OrderedLine, perSecond, queuePart } from './queue-part';

const backlog = 'a backlog to 50 endpoints, 100 slots';
const formatted = 'with a format';
const standard = 'without a format';

export const formatsPart = queuePart(
  'formats',
  'Webhooks in a format of the application',
  (run): OrderedLine[] => {
    const count = run.quick ? 24_000 : 40_000;
    // V8 compiles the code during the first 12,000 webhooks, which take up to twice the CPU time.
    const scenario = { kind: 'drain', count, warmUp: count / 2, concurrency: 100, perTurn: 2_000 } as const;
    const prepare = { backlog: count, lanes: 50 };
    return [
      {
        what: backlog,
        units: { ...perSecond, 'CPU of Node': 'µs each', 'CPU of PostgreSQL': 'µs each' },
        contenders: {
          [standard]: { contender: 'webhooks', prepare, scenario },
          [formatted]: { contender: 'webhooks with a format', prepare, scenario },
        },
        sideBySide: true,
        rounds: run.rounds(2, 7),
      },
    ];
  },
  (ratio) => ({ format_cpu: ratio(backlog, 'CPU of Node', standard, formatted) }),
);
