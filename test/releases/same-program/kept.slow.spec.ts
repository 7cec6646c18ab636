import { useApp } from '../../support/fixture';
import { isLongRun } from '../../support/long-run';
import type { Hosted } from '../../support/releases/host.child';
import { programs, shortPrograms, start } from './kept.hosted';

const fixture = useApp({ database: 'shared' });
let hosted: Hosted;

beforeAll(async () => {
  hosted = await start(['today', fixture.database.url]);
  fixture.onCleanup(() => hosted.stop());
});

it.each(Object.entries(isLongRun ? programs : shortPrograms))(
  'gives the right result for %s',
  async (name, { kept }) => {
    expect(await hosted.answer(name)).toEqual(kept);
  },
);
