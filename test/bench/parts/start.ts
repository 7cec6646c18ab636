import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { ratiosIn, takeTurns, type Figures, type Part } from '../part';
import { Databases } from '../queue/databases';
import { peers } from '../queue/peers';

const root = join(__dirname, '../../../../..');
export const oneStart = 'a start with one handler, in addition to NestJS, TypeORM and pg';

function startProcess(contender: string, url: string): Figures {
  const args = [join(__dirname, '../queue/start-process.js'), root, contender, url];
  return JSON.parse(execFileSync(peers().node, args, { encoding: 'utf8' })) as Figures;
}

export const startPart: Part = {
  name: 'start',
  about: 'Loading and starting the package, as `npm pack` builds it',
  async run(run) {
    execFileSync('npm', ['run', '--silent', 'build:package'], { cwd: root, stdio: ['ignore', 2, 2] });
    const names = ['ours', 'pg-boss'];
    const databases = new Databases(run.stage.url);
    try {
      const url = await databases.copyOf('template0');
      // The first start creates the tables.
      for (const name of names) startProcess(name, url);
      const contenders = Object.fromEntries(names.map((name) => [name, async () => startProcess(name, url)]));
      const measured = await takeTurns(
        { what: oneStart, units: { cpu: 'ms' }, contenders, rounds: run.rounds(9, 21) },
        run,
      );
      return { measured, ratios: { start_cpu: ratiosIn(measured)(oneStart, 'cpu', 'ours', 'pg-boss') } };
    } finally {
      await databases.dropCopies();
    }
  },
};
