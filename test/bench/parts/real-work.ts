import { type Part, type RatioOf, type Ratios, ratiosIn, type Run } from '../part';
import { jobMs, orderingKeys, type RealTurn, type RealWork, relayMs, shortJobMs } from '../queue/scenarios/real-work';
import { untuned } from './batches';
import { networkDelay } from './pooler';
import { cpuUnits, graphile, type LineOfTurns, measureTurns, notified, shopsOf, total, warmUpOrders } from './shops';

type Work = RealWork['work'];

export const defaultJobs = 'jobs with default slots' satisfies Work;
export const realRate = 20;
export const realAtRate = (work: Work): string => `real work: ${work}, ${realRate} per second`;
export const realBacklog = (work: Work): string => `real work: a backlog of ${work}`;

const costs = { ...cpuUnits, statements: 'each' };
const network = { delay: networkDelay, isPooled: false };

function linesOf(run: Run, work: Work): LineOfTurns<RealTurn>[] {
  const rounds = run.rounds(work === 'emails' ? 5 : 3, 11);
  const delays = { call: 'ms', p50: 'ms', ...(work === 'emails' && { 'p50 until nodemailer': 'ms' }) };
  const atRate = {
    what: realAtRate(work),
    units: { ...delays, ...costs },
    turn: { count: 50, rate: realRate },
    rounds,
  };
  const backlog = {
    what: realBacklog(work),
    units: { rate: '/s', ...costs },
    turn: { count: work === 'short jobs' ? 2_000 : 400, isBacklog: true },
    rounds,
  };
  // The number of slots and the length of the jobs matter only in a backlog.
  return work === defaultJobs || work === 'short jobs' ? [backlog] : [atRate, backlog];
}

function realWorkPart(name: string, about: string, work: Work, ratiosOf: (ratio: RatioOf) => Ratios): Part {
  return {
    name,
    about: `${about}, with ${networkDelay} ms of network delay`,
    async run(run) {
      const peers = [untuned, graphile, notified].filter((peer) =>
        run.peers.includes(peer === untuned ? graphile : peer),
      );
      const prepare = work === 'ordered jobs' ? { keys: orderingKeys } : {};
      const quickCount = work === 'emails' ? 2_400 : 1_000;
      const warmUp = [{ count: 200 }, { count: run.quick ? quickCount : warmUpOrders }, { count: 200, rate: 40 }];
      const measured = await measureTurns(run, linesOf(run, work), (turns) => {
        const shops = Object.entries(shopsOf({ ...run, peers }, { kind: 'real work', work, warmUp, turns }));
        return Object.fromEntries(shops.map(([contender, order]) => [contender, { ...order, network, prepare }]));
      });
      return { measured, ratios: ratiosOf(ratiosIn(measured)) };
    },
  };
}

export const realWorkParts: readonly Part[] = [
  realWorkPart('emails', `Queued emails to a relay that takes ${relayMs} ms on average`, 'emails', (ratio) => ({
    email_call: ratio(realAtRate('emails'), 'call', untuned, 'ours'),
    email_delay: ratio(realAtRate('emails'), 'p50', untuned, 'ours'),
    email_backlog: ratio(realBacklog('emails'), 'rate', 'ours', untuned),
    email_backlog_cpu: ratio(realBacklog('emails'), total, untuned, 'ours'),
  })),
  realWorkPart('jobs', `Jobs of ${jobMs} ms on average`, 'jobs', (ratio) => ({
    job_delay: ratio(realAtRate('jobs'), 'p50', untuned, 'ours'),
    job_backlog: ratio(realBacklog('jobs'), 'rate', 'ours', untuned),
    job_backlog_vs_tuned: ratio(realBacklog('jobs'), 'rate', 'ours', graphile),
    job_backlog_cpu: ratio(realBacklog('jobs'), total, untuned, 'ours'),
  })),
  realWorkPart('short-jobs', `Jobs of ${shortJobMs} ms on average`, 'short jobs', (ratio) => ({
    short_job_backlog: ratio(realBacklog('short jobs'), 'rate', 'ours', untuned),
  })),
  realWorkPart(
    'default-jobs',
    `Jobs of ${jobMs} ms on average, of which our default settings run 18 at once`,
    defaultJobs,
    (ratio) => ({
      default_job_backlog: ratio(realBacklog(defaultJobs), 'rate', 'ours', untuned),
    }),
  ),
  realWorkPart(
    'ordered-jobs',
    `Jobs of ${jobMs} ms on average with ${orderingKeys} ordering keys`,
    'ordered jobs',
    (ratio) => ({
      ordered_job_call: ratio(realAtRate('ordered jobs'), 'call', untuned, 'ours'),
      ordered_job_delay: ratio(realAtRate('ordered jobs'), 'p50', untuned, 'ours'),
      ordered_job_backlog: ratio(realBacklog('ordered jobs'), 'rate', 'ours', untuned),
      ordered_job_backlog_vs_tuned: ratio(realBacklog('ordered jobs'), 'rate', 'ours', graphile),
    }),
  ),
];
