import { OTHERS, type Measurement, type Part } from '../part';
import type { Work } from '../queue/contender';
import { bull, notified, shopsOf, withCareful } from './shops';

export const onDisk = (work: Work['kind']): string => `${work}, on disk`;

export const diskPart: Part = {
  name: 'disk',
  about: 'Bytes per handled event and sent webhook, by table',
  async run(run) {
    const measured: Measurement[] = [];
    const peers = run.peers.filter((name) => name !== notified && name !== bull);
    for (const work of run.kinds) {
      const shops = shopsOf(
        { ...run, peers: withCareful(peers, work) },
        { kind: 'disk', work, thousands: run.quick ? 4 : 20 },
      );
      // Sizes don't depend on the load, so the contenders don't take turns.
      const answers = await run.stage.measureSideBySide(Object.values(shops));
      for (const [index, contender] of Object.keys(shops).entries()) {
        for (const [figure, bytes] of Object.entries(answers[index]!)) {
          if (figure !== OTHERS) measured.push({ what: onDisk(work), contender, figure, unit: 'bytes', each: [bytes] });
        }
      }
    }
    return { measured, ratios: {} };
  },
};
