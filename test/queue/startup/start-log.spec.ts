import { Logger } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { useApp } from '../../support/fixture';

const { start } = useApp({ empty: true, tearDown: () => jest.restoreAllMocks() });

it('logs the creation of the tables only at the first start, and the modules in the log name the package', async () => {
  const log = jest.spyOn(Logger.prototype, 'log');

  const [app] = await Promise.all([1, 2].map(() => start([], { schema: 'jobs', migrate: true })));

  const lines = log.mock.calls.map(([line]) => String(line)).filter((line) => line.includes('tables'));
  expect(lines).toEqual(['Created the tables of nest-deliveries in the schema "jobs".']);
  // Nest logs each module by the name of its class, except in tests.
  const modules = [...app!.module.get(ModulesContainer).values()].map(({ name }) => name);
  const ofNest = /^(InternalCore|RootTest|TypeOrm|TypeOrmCore|Schedule|Discovery)Module$/;
  expect(modules.filter((name) => !ofNest.test(name) && !name.startsWith('Deliveries'))).toEqual([]);
});
