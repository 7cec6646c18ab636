// @starts-first
// Finds the fields by itself, so that new pages, routes and options are covered without a change here.
import { targetsOfCommands } from './support/commands';
import { targetsOfPages } from './support/pages';
import { targetsOfApi } from './support/routes';
import { type Stage, startStage } from '../../support/operators/stage';
import { faultsOf, idsIn, type Target } from './support/targets';
import { seed } from './support/values';
import { longOnly } from '../../support/long-run';

const surfaces: readonly [name: string, find: (stage: Stage) => Target[] | Promise<Target[]>, expected: string[]][] = [
  [
    'the dashboard',
    (stage) => {
      const { waiting, failed } = stage.ids;
      const starts = ['now', `messages/${waiting}`, `messages/${failed}`, 'messages?status=failed'];
      return targetsOfPages(stage, stage.urls.dashboard, starts);
    },
    [
      'GET messages from',
      'GET messages after',
      'GET search q',
      'GET messages/:id path0:id',
      'POST pause for',
      'POST begin asOf',
    ],
  ],
  [
    'the portal',
    (stage) => targetsOfPages(stage, stage.urls.portal, ['endpoints', `messages/${stage.ids.message}`]),
    [
      'POST endpoints url',
      'POST endpoints/:id headers',
      'GET messages type',
      'GET messages before',
      'GET messages search',
      'POST endpoints ordered',
    ],
  ],
  [
    "the operators' API",
    (stage) => targetsOfApi(stage, stage.urls.adminApi),
    [
      'GET deliveries createdAfter',
      'POST operations conditions.until',
      'POST pause for',
      'GET deliveries/{id} path:id',
    ],
  ],
  [
    "the tenants' API",
    (stage) => targetsOfApi(stage, stage.urls.tenantApi),
    ['POST endpoints headers', 'GET messages until', 'POST endpoints/{endpoint}/rotate-secret overlap'],
  ],
  ['the commands', targetsOfCommands, ['list status', 'retry over', 'show argument:id', 'pause until']],
];

describe.each(['express', ...longOnly('fastify', 'node')] as const)(`on %s with INPUT_SEED=${seed}`, (platform) => {
  let stage: Stage;
  let known: ReadonlySet<string>;

  beforeAll(async () => {
    stage = await startStage(platform);
    const [row] = await stage.database.query<{ ids: string }>(`
      SELECT string_agg(id::text, ' ') AS ids
        FROM (SELECT id FROM deliveries.deliveries UNION SELECT id FROM deliveries.webhook_endpoints) AS stored`);
    known = new Set(idsIn(row!.ids));
  });

  afterAll(() => stage?.close());

  test.each(platform === 'express' ? surfaces : surfaces.slice(0, -1))(
    'every field of %s gives the clean result for other spellings, and names the cause for garbage',
    async (_name, find, expected) => {
      await stage.restore();
      const targets = await find(stage);
      const fields = targets.flatMap((target) => target.fields.map(({ name }) => `${target.name} ${name}`));
      const faults: string[] = [];
      const tried = new Set<string>();
      // What only reads comes first, since pages keep what they have read for some seconds.
      for (const target of targets.toSorted((a, b) => Number(a.changes) - Number(b.changes))) {
        faults.push(...(await faultsOf(stage, target, known, tried)));
      }
      expect(faults).toEqual([]);
      expect(fields).toEqual(expect.arrayContaining(expected));
    },
  );
});
