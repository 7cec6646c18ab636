import {
  type Changes,
  crm,
  type Facts,
  failing,
  headlines,
  line,
  lost,
  minutesAgo,
  pause,
  plan,
  type Row,
  situation,
  waiting,
} from './facts';

const running = { areOldOnesRunning: true, plan: plan() };

it.each<[string, number, Changes<typeof waiting>]>([
  ['by default', 30, {}],
  ['with a short lateAfter', 2, { plan: plan({ lateAfter: 120_000 }) }],
  ['with a long lateAfter', 240, { plan: plan({ lateAfter: 14_400_000 }) }],
  ['if it is running, with a sendTimeout of two hours', 150, running],
  ['if it is running, with a lateAfter', 20, { ...running, plan: plan({ lateAfter: 1_200_000 }) }],
])('%s, work is late after %d minutes', (_, minutes, work) => {
  const harmAfter = (age: number) => situation({ waiting: [waiting({ ...work, since: minutesAgo(age) })] }).harm;
  expect([harmAfter(minutes - 0.01), harmAfter(minutes)]).toEqual([null, 'late']);
});

const late = (work: Changes<typeof waiting> = {}) => ({ waiting: [waiting({ since: minutesAgo(40), ...work })] });
const retryLater = { next: minutesAgo(-600) };

it.each<Row<Facts, RegExp>>([
  ['slow', late(), /^crm is late: 20 deliveries wait, .* since 11:20\. Raise its concurrency .* or add workers\.$/],
  ['failing', late({ ...retryLater, error: 'TypeError' }), /Last error: TypeError\. Fix the cause, then run all\.$/],
  ['postponed', late(retryLater), /It was postponed, by its own code or by a rate limit\.$/],
  ['timing out', late({ error: 'timeout' }), /It does not finish within its sendTimeout/],
  ['crashing', late({ error: 'crashed' }), /restarts count as crashes/],
  ['expiring', late({ error: 'expired' }), /within its maxAge/],
  ['unanswered', late({ error: 'no_answer' }), /may still be sent/],
  ['paused', { ...late(), pauses: [pause()] }, /^crm has been paused .* Resume it, or cancel what waits\.$/],
  [
    'in a paused channel',
    { ...late(), pauses: [pause({ lane: null })] },
    /It waits because all handlers are paused\.$/,
  ],
])('gives advice for late work that is %s', (_, facts, advice) => {
  expect(line(facts)).toMatch(advice);
});

it.each([
  ['handlers', 'crm'],
  ['handlers', null],
  ['*', null],
])('warns of late work and offers to resume if %s, %s is paused', (channel, lane) => {
  const worst = situation({ ...late(), pauses: [pause({ channel, lane })] });
  expect(worst.actions).toContain('resume');
  const warning = [worst, ...worst.further].find(({ harm }) => harm === 'late');
  expect(warning).toMatchObject({ severity: 'warning', handler: 'crm' });
});

it.each([
  [1, 'It failed at 11:55.'],
  [2, 'The first failed at 11:55.'],
])('says when %d deliveries were given up, and what to do', (failed, text) => {
  expect(line({ lost: [lost({ failed })] })).toContain(`${text} Fix the cause and retry, or cancel`);
});

const givenUp = 'warning: crm has given up on 2 deliveries with TypeError';
const errorPlaces = [
  { ...lost(), handler: 'crm', error: 'TypeError', status: 'failed', place: 'sync (src/crm.ts:12)' },
] as const;

it.each<Row>([
  ['a pause', { pauses: [pause()] }, [givenUp, 'note: crm has been paused since 11:55 by ada']],
  ['its own outage', { failing: [failing({ ...crm, refuses: true, waiting: 0, failed: 2 })] }, [givenUp]],
  ['the place of its error', { errorPlaces }, [`${givenUp}, at crm.ts:12`]],
  [
    'unprepared deliveries',
    { lost: [lost({ failed: 1 }), lost({ channel: 'handlers.incoming', failed: 1 })] },
    [givenUp],
  ],
])('warns once of work that was given up, beside %s', (_, facts, expected) => {
  expect(headlines({ lost: [lost()], ...facts })).toEqual(expected);
});
