import { DeliveryOperations } from 'nest-deliveries';
import { world } from '../driver/world';
import type { Violation } from '../judge/judge';
import type { Job } from '../judge/ledger';
import type { Stage } from './stage';

const groups = ['group-0', 'group-1'];
const groupOf = ({ id }: Pick<Job, 'id'>): string => groups[id % groups.length]!;

/** The subjects of a job's event. They include its key, because `latestOnly` finds keys in the same table. */
export const subjectsOf = (job: Pick<Job, 'id' | 'key'>) => [`job-${job.id}`, job.key, groupOf(job)];

/** Checks that the count of each group has all of its committed jobs, and no others. */
export async function checkSubjects({ ledger, recorders: [process] }: Stage): Promise<Violation[]> {
  if (!process) return [];
  const violations: Violation[] = [];
  for (const subject of groups) {
    const jobs = (): Job[] =>
      ledger.jobs.filter((job) => !job.lane.plan.customer && job.state !== 'ignored' && groupOf(job) === subject);
    // A job whose recording hasn't returned may or may not have committed.
    const least = jobs().filter(({ state }) => state !== 'recording').length;
    const { count } = await world.runIn(process, () => process.app.get(DeliveryOperations).count({ subject }));
    if (count < least || count > jobs().length) {
      const detail = `${subject} has ${least} jobs, but its count is ${count}`;
      violations.push({ rule: 'subjects', atMs: Math.round(world.now), detail });
    }
  }
  return violations;
}
