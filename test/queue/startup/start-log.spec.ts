import { Logger } from '@nestjs/common';
import { useApp } from '../../support/fixture';

const { start } = useApp({ empty: true, tearDown: () => jest.restoreAllMocks() });

it('only the start that has created the tables says so', async () => {
  const log = jest.spyOn(Logger.prototype, 'log');

  await Promise.all([1, 2].map(() => start([], { schema: 'jobs', migrate: true })));

  const lines = log.mock.calls.map(([line]) => String(line)).filter((line) => line.includes('tables'));
  expect(lines).toEqual(['Created the tables of nest-deliveries in the schema "jobs".']);
});
