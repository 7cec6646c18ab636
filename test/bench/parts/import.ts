import type { Import } from '../queue/scenarios/import';
import { queuePart } from './queue-part';

const importStyles = ['in one call', 'one by one'] as const satisfies readonly Import['style'][];
const imported = (style: Import['style']): string => `3,000 ordered events, ${style}`;

export const importPart = queuePart(
  'import',
  'Many ordered events in one transaction',
  (run) =>
    importStyles.map((style) => ({
      what: imported(style),
      units: { time: 'ms' },
      contenders: Object.fromEntries(
        (['recorder', 'dataSource'] as const).map((opener) => [
          opener,
          { contender: 'ours', scenario: { kind: 'import', events: 3_000, style, opener } },
        ]),
      ),
      rounds: run.rounds(1, 5),
    })),
  (ratio) => ({
    ordered_import: Math.max(...importStyles.map((style) => ratio(imported(style), 'time', 'recorder', 'dataSource'))),
  }),
);
