import type { Type } from '@nestjs/common';
import { constantFrom, integer, record, sample } from 'fast-check';
import { DeliveryHandler, failed, scheduled } from 'nest-deliveries';
import { Ticker } from '../../../../libs/queue/src/upkeep/schedule/ticker';
import { until } from '../../../support/until';
import { bug, handler } from './application';
import { type Site, stepMinutes, Turnstile } from './site';

const kinds = ['latestOnly', 'schedule', 'rate limit', 'long attempt'] as const;
const name = 'report';

export interface Plan {
  readonly kind: (typeof kinds)[number];
  readonly fault: 'none' | 'throws' | 'gives up';
  /** With `latestOnly`, the fault hits one of these keys. */
  readonly keys: number;
  readonly retry: '3m' | '1h';
  readonly neighbours: number;
}

/** Each kind comes with and without a fault, and the seed chooses the rest. */
export const plansOf = (seed: number, rounds: number): Plan[] =>
  sample(
    record({
      fault: constantFrom('throws', 'gives up'),
      keys: integer({ min: 1, max: 5 }),
      retry: constantFrom('3m', '1h'),
      neighbours: integer({ min: 0, max: 1 }),
    }),
    { seed, numRuns: rounds * kinds.length, unbiased: true },
  ).flatMap((rest, nth): Plan[] => {
    const plan = { kind: kinds[nth % kinds.length]!, ...rest };
    return [{ ...plan, fault: 'none' }, plan];
  });

interface Stage {
  readonly provider: Type;
  /** Brings the work of a step, and waits for what the handler can do of it. */
  readonly step: (nth: number) => Promise<unknown>;
}

function stageOf(site: Site, plan: Plan, act: () => unknown, slow: Turnstile): Stage {
  const { kind, keys, fault } = plan;
  const options = { name, retry: Array.from({ length: 30 }, () => plan.retry) };
  const hasFailed = async (): Promise<boolean> =>
    (await site.database.query('SELECT FROM deliveries.delivery_attempts')).length > 0;
  switch (kind) {
    case 'latestOnly':
      return {
        provider: handler(
          { ...options, latestOnly: ({ order }) => order % keys },
          (order) => order % keys === 0 && act(),
        ),
        step: () => site.sell(keys),
      };
    case 'schedule': {
      class Report {
        @DeliveryHandler(scheduled('* * * * *'), options)
        write(): unknown {
          return act();
        }
      }
      return { provider: Report, step: () => site.app.module.get(Ticker).recordDue(['handlers']) };
    }
    case 'rate limit':
      site.stalled = [name];
      return {
        provider: handler({ ...options, perSecond: 1 / 60, lateAfter: '4h' }, act),
        step: async (nth) => {
          await site.sell(nth === 0 ? 50 : 1);
          await site.awaitRun(name);
        },
      };
    case 'long attempt':
      site.stalled = [name];
      return {
        provider: handler({ ...options, sendTimeout: '2h' }, () => slow.enter().then(act)),
        step: async (nth) => {
          if (nth === 0) await site.sell(1).then(() => slow.turn(0));
          if (nth !== 3 || fault === 'none') return;
          slow.allow(1);
          await until('the attempt has failed', hasFailed);
        },
      };
  }
}

/**
 * Lets a handler work for nearly an hour. Without a fault, nothing may warn. With one, a warning and an alert must, and
 * go on.
 */
export async function expectCalmUnlessFaulty(site: Site, plan: Plan): Promise<void> {
  const slow = new Turnstile();
  let calls = 0;
  const act = (): unknown => {
    calls += 1;
    return plan.fault === 'none' ? undefined : plan.fault === 'throws' ? bug() : failed('no_account');
  };
  const { provider, step } = stageOf(site, plan, act, slow);
  await site.deploy([provider, ...Array.from({ length: plan.neighbours }, () => handler({ name: 'neighbour' }))]);
  for (let nth = 0; nth < 7; nth += 1) {
    if (nth === 3) await site.skip(6 * stepMinutes);
    await site.pass(stepMinutes, () => step(nth));
    const warnings = (await site.problems(site.outsider)).filter(({ severity }) => !['ok', 'note'].includes(severity));
    if (plan.fault === 'none') expect(warnings).toEqual([]);
    else if (nth >= 3) expect(new Set(warnings.map((each) => each.handler))).toEqual(new Set([name]));
  }
  if (plan.fault === 'none') site.expectNoAlertSoFar();
  // Its retries are within its `lateAfter`.
  else if (plan.kind === 'rate limit' && plan.fault === 'throws') {
    site.expectAlert('alertname="DeliveriesReceiverDown"');
  } else site.expectAlert(`alertname=~"DeliveriesWork.*",handler="${name}"`);
  slow.allow(Infinity);
  await until('the handler has run', () => calls >= (plan.kind === 'long attempt' ? 1 : 7));
}
