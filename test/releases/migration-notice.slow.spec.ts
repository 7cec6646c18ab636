import { currentVersion } from 'nest-deliveries/migrations';
import { runCommand } from '../support/operators/commands';
import { inTerminal } from '../support/operators/in-terminal';
import { useNeighbours } from './support/neighbours';

const { databaseAt } = useNeighbours();

it.each([[['--timeout', '0s']], [['--timeout', 'soon']], [['--timeout', '90d']], [['--timeout', '1s', '--sql']]])(
  'migrate refuses %j',
  async (args) => {
    const { code, stderr } = await runCommand(['migrate', ...args], (await databaseAt(0)).url);
    expect({ code, stderr }).toEqual({ code: 2, stderr: expect.stringMatching(/timeout (must|can't)/) });
  },
);

describe('migrate in a terminal', () => {
  const finalLine = `Schema "deliveries" is at version ${currentVersion}.\n`;
  const shown = async (url: string): Promise<string> =>
    (await inTerminal(80, () => runCommand(['migrate'], url))).stdout;

  it('prints two lines for new tables, where a pipe gets one for each migration', async () => {
    const { url } = await databaseAt(0);
    expect(await shown(url)).toBe(`Created the tables of nest-deliveries in the schema "deliveries".\n${finalLine}`);
    expect(await shown(url)).toBe(finalLine.replace('.\n', ': nothing to do.\n'));

    const { stdout } = await runCommand(['migrate'], (await databaseAt(0)).url);
    expect(stdout.match(/^Applied version \d+: Deliveries\w+$/gm)).toHaveLength(currentVersion);
  });

  it('names each migration of an upgrade once, in words', async () => {
    const lines = (await shown((await databaseAt(12)).url)).split(/(?<=\n)/);

    expect(lines[0]).toBe('Applying version 13: order webhooks\n');
    expect(lines.filter((line) => /^Applying version \d+: [a-z ]+\n$/.test(line))).toHaveLength(currentVersion - 12);
    expect(lines.filter((line) => !line.startsWith('Applying'))).toEqual([finalLine]);
  });
});
