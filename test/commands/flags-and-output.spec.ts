// What commands make of their flags and of the services' answers. The services are stubs, so there is no database.
import { Command } from 'commander';
import { commands } from '../../libs/commands/src/deliveries-command.module';
import { commandModuleToken } from '../../libs/commands/src/base/operations-command';
import { printTable, reportFailure, shellQuoted } from '../../libs/commands/src/output';
import { stopClock } from '../support/waits';

/** What the services answer, by the name of the method. */
type Answers = Record<string, unknown>;

const id = '01a00000-0000-7000-8000-000000000000';
const at = new Date('2026-03-01T08:30:00Z');
const ended = { id, kind: 'retry', conditions: {}, done: 2, expected: 2, skipped: 0, gaveUp: [], endedAt: at };
const delivery = { id, channel: 'handlers', destination: 'crm (paid)', status: 'failed', durationMs: 1_500, dueAt: at };
const detail = { ...delivery, payload: 'private', attemptRows: [], operations: [] };
const group = { receiver: {}, error: '503', place: null, retrying: 0, failed: 9, conditions: { lane: 'a b' } };
const cleaned = { deleted: {}, abandoned: {}, complete: true };
const handler = (name: string, channel = 'handlers') => ({ name, channel, settings: {} });
const usual: Answers = {
  knownNames: {
    channels: ['mail'],
    handlers: [...['crm', 'mail', 'both'].map((n) => handler(n)), handler('both', 'b')],
  },
  list: { deliveries: [delivery] },
  begin: ended,
  show: detail,
  drain: { complete: true },
  status: { applied: 7, needed: 7 },
  migrate: [],
};

let printed: { stdout: string; stderr: string };
beforeEach(() => {
  printed = { stdout: '', stderr: '' };
  for (const stream of ['stdout', 'stderr'] as const) {
    jest.spyOn(process[stream], 'write').mockImplementation((text) => Boolean((printed[stream] += String(text))));
  }
  stopClock();
});
afterEach(() => {
  jest.useRealTimers();
  jest.restoreAllMocks();
  process.exitCode = undefined;
});

async function run(line: string, given: Answers = {}) {
  const answers = { ...usual, ...given };
  const calls: [method: string, ...args: unknown[]][] = [];
  const methodOf =
    (name: string) =>
    async (...args: unknown[]) => (calls.push([name, ...args]), answers[name]);
  const fields: Answers = { then: undefined, name: 'deliveries', current: answers.current ?? [] };
  const services = new Proxy({}, { get: (_, name: string) => (name in fields ? fields[name] : methodOf(name)) });
  const modules = { get: (token: unknown) => (token === commandModuleToken ? undefined : services) };
  const program = new Command().exitOverride();
  for (const type of commands) new type(modules).addTo(program);
  await program.parseAsync(line.split(' '), { from: 'user' });
  return { calls, code: process.exitCode ?? 0 };
}

it.each([
  ['id', ['cancel', `retry ${id} --status failed`, 'operations --stop', 'operations --restore', 'replays --stop']],
  ['id', ['send-now', `send-now ${id} --channel mail`]],
  ['dry-run', [`cancel ${id} --dry-run`, 'send-now --channel mail --dry-run']],
  ['waiting', [`retry ${id} --waiting`, 'retry --status failed --waiting']],
  ['start-in', [`cancel ${id} --start-in 1m`]],
  ['state', ['retry --state due', 'send-now --channel mail --state due']],
  ['over', ['send-now --channel mail --over 1m']],
  ['all', [`send-now --all ${id}`, 'send-now --all --failing', 'pause mail --all']],
  ['failing', [`send-now --failing ${id}`, 'send-now --failing --lane a']],
  ['handler', ['pause --handler crm --all', 'pause --handler crm --lane a', 'resume --handler nobody']],
  ['channel', ['pause both', 'pause mail --handler crm']],
  ['for', ['pause mail --for 1h --until 2099-01-01', 'drain --for 0']],
  ['limit', ['list --limit 0', 'list --limit 100001']],
  ['timeout', ['migrate --timeout 0', 'migrate --timeout 24d1ms']],
  ['raw', [`show ${id} --raw`]],
  ['error: --status', ['migrate --status --sql']],
  ['error: --from', ['migrate --from 1', 'migrate --sql --from 999', 'migrate --sql --from 1.5']],
  ['error: --ignore-old-processes', ['migrate --sql --ignore-old-processes']],
  ['error: --timeout', ['migrate --sql --timeout 1s', 'migrate --status --timeout 1s']],
])('blames %s for the misuse in %j', async (name, lines) => {
  for (const line of lines) {
    printed.stderr = '';
    await run(line);
    expect([line, printed.stderr]).toEqual([line, expect.stringMatching(`^(nest-deliveries: )?${name} `)]);
  }
});

it.each<[string, string, ...object[]]>([
  ['list', 'list', { limit: 100 }],
  ['list --limit 100000 --after a', 'list', { limit: 1_000, after: 'a' }],
  ['failures', 'failures', { details: false }],
  ['failures --payload --lane crm', 'failures', { details: true, channel: 'handlers', lane: 'crm' }],
  ['drain', 'drain', { for: 30_000, cleanUp: true }],
  ['drain --no-clean-up --channel a b', 'drain', { cleanUp: false, channels: ['a', 'b'] }],
  ['migrate --timeout 24d', 'migrate', { timeout: 2_073_600_000 }],
  ['pause mail --for 30m', 'pause', { channel: 'mail' }, { for: 1_800_000 }],
  ['pause CRM --until 2026-03-01T08:30:00Z', 'pause', { channel: 'handlers', lane: 'crm' }, { until: at }],
  ['resume --lane crm', 'resume', { channel: 'handlers', lane: 'crm' }],
  ['resume b --handler both', 'resume', { channel: 'b', lane: 'both' }],
  ['send-now --failing --channel mail', 'receivers', { channel: 'mail', failing: true, limit: 1_000 }],
  ['replay --handler crm --again --over 1m', 'replay', { handler: 'crm', again: true }, { over: '1m' }],
])('"%s" calls %s with %j', async (line, method, ...args) => {
  const call = (await run(line)).calls.find(([name]) => name === method);
  expect(call?.slice(1, args.length + 1)).toMatchObject(args);
});

it.each([
  ['cancel --channel mail', ['cancel'], { startIn: 0 }],
  ['retry --channel mail', ['retry'], { restartAgeBehind: false }],
  ['retry --channel mail --waiting --restart-age-behind', ['send', 'retry'], { restartAgeBehind: true }],
  ['send-now --all --channel mail --over 1m', ['send'], { over: '1m' }],
])('"%s" begins %j with %j', async (line, kinds, options) => {
  const begun = (await run(line)).calls.filter(([name]) => name === 'begin');
  expect(begun).toMatchObject(kinds.map((kind) => ['begin', kind, { channel: 'mail' }, options]));
});

const situation = (severity: string) => ({ situation: { kind: 'database_down', severity, further: [] } });
it.each<[string, number, Answers]>([
  ['situation', 1, situation('critical')],
  ['situation', 0, situation('warning')],
  ['situation --strict', 1, situation('warning')],
  ['doctor --json', 0, { examine: [{ status: 'note' }] }],
  ['doctor --json', 1, { examine: [{ status: 'problem' }] }],
  ['migrate --status', 0, {}],
  ['migrate --status', 1, { status: { applied: 6, needed: 7 } }],
  ['drain', 0, { current: [{ isNote: true }, { isStored: true }] }],
  ['drain', 1, { current: [{}] }],
  ['clean-up', 1, { runOnce: { ...cleaned, complete: false } }],
  [`send-now ${id}`, 0, { sendNow: { outcome: 'waiting' } }],
  [`send-now ${id}`, 1, { sendNow: { outcome: 'failed' } }],
  ['send-now --failing --channel a', 1, { receivers: [{ failingSince: new Date() }], sendNow: { outcome: 'failed' } }],
  ['retry --status failed', 1, { begin: { ...ended, gaveUp: [{}] } }],
  ['replay --handler crm --json', 1, { replay: { status: 'stopped' } }],
  ['replay --handler crm --json', 0, { replay: { status: 'running', stalled: true } }],
])('"%s" prints its result and exits with %i (%#)', async (line, code, answers) => {
  expect(await run(line, answers)).toMatchObject({ code });
  expect(printed.stdout).not.toBe('');
});

it.each<[string, RegExp, Answers]>([
  ['list --count', /^1000\+\n$/, { count: { count: 1_000, capped: true } }],
  ['list --handler crm', /DUE +HANDLER +TOOK +ID\n/, {}],
  ['list', /in flight/, { list: { deliveries: [{ ...delivery, inFlight: true }] } }],
  ['list --limit 1', /--after b\n/, { list: { deliveries: [delivery], next: 'b' } }],
  [`show ${id} --json`, /"payload": null/, {}],
  [`show ${id} --payload`, /^payload +private$/m, {}],
  [`show ${id}`, /^postponed until/m, { show: { ...detail, state: 'due', dueAt: new Date('2999-01-01') } }],
  [`show ${id} --raw`, /^\0a$/, { show: { body: { text: 'AGE=', encoding: 'base64' } } }],
  ['failures', / 0 .* 9\+ [^]*--restart-age-behind --lane 'a b'/, { failures: [{ ...group, capped: true }] }],
  ['failures', /--waiting --lane[^]*\| a\n {2}\| b\n/, { failures: [{ ...group, failed: 0, stack: 'a\nb' }] }],
  [
    'stats',
    /paused\n.*running\n/,
    { channelStates: [[{}], []].map((pauses) => ({ pauses, known: true })), pauses: [] },
  ],
  ['schedules', /off\n.*paused\n/, { schedules: [true, false].map((off) => ({ off, paused: true, expression: '' })) }],
  ['receivers', /^No receiver matches\.\n$/, { receivers: [] }],
  [
    'receivers',
    /\nfailing .* timeout .*\nrecovered(?!.*timeout)/,
    {
      receivers: [
        { name: 'failing', failingSince: at, lastError: 'timeout' },
        { name: 'recovered', failingSince: null, lastError: 'timeout' },
      ],
    },
  ],
  ['replays', /stalled/, { replays: [{ status: 'running', stalled: true }] }],
  ['retry --channel mail', /--waiting/, { preview: { count: 1 } }],
  ['retry --status failed', / 1 of 2 [^]*\n1 /, { begin: { ...ended, done: 1, skipped: 1 } }],
  ['retry --status failed --over 1m', /--stop/, { begin: { ...ended, endedAt: null } }],
  ['cancel --status failed --start-in 1m', /--stop/, { begin: { ...ended, endedAt: null } }],
  ['search a --customer b', /list --ordering-key "k"/, { search: [{ kind: 'ordering_key', value: 'k' }] }],
  ['unsubscribe crm', /--destination 'crm \(a\)'/, { unsubscribe: { ended: ['a'], kept: [], cancelled: 0 } }],
  ['doctor', /^PROBLEM.*\n +A;\n +B;\n/, { examine: [{ status: 'problem', topic: '', text: '', action: 'A; B;' }] }],
])('"%s" prints %p', async (line, pattern, answers) => {
  await run(line, answers);
  expect(printed).toEqual({ stdout: expect.stringMatching(pattern), stderr: '' });
});

it.each([
  ['list', 6_000, 'list'],
  ['cancel --channel mail', 60_000, 'begin'],
  ['replay --handler crm', 30_000, 'replay'],
  ['send-now --failing --channel mail', 20_000, 'sendNow'],
])('"%s" gives up on a frozen database after %i ms', async (line, timeoutMs, method) => {
  const running = run(line, { receivers: [{ failingSince: new Date() }], [method]: new Promise(() => undefined) });
  await jest.advanceTimersByTimeAsync(timeoutMs - 1);
  expect(printed.stderr).toBe('');
  await jest.advanceTimersByTimeAsync(1);
  expect(printed.stderr).toContain('did not respond');
  expect(await running).toMatchObject({ code: 1 });
});

it.each([true, false])('cuts cells to 48 characters only in a terminal (%s)', (isTTY) => {
  const before = process.stdout.isTTY;
  process.stdout.isTTY = isTTY;
  printTable(['A'], [['x'.repeat(48)], ['x'.repeat(49)]]);
  process.stdout.isTTY = before;
  expect(printed.stdout).toBe(`A\n${'x'.repeat(48)}\n${isTTY ? `${'x'.repeat(47)}…` : 'x'.repeat(49)}\n`);
});

it('quotes an argument for the shell only if necessary', () => {
  const texts = ['a_1.b:c/d@e-f', "it's", '$a', 'a;b', '*', ''];
  expect(texts.map(shellQuoted).join(' ')).toBe(String.raw`a_1.b:c/d@e-f 'it'\''s' '$a' 'a;b' '*' ''`);
});

it('reports the errors of several addresses in one line', () => {
  reportFailure(new AggregateError([new Error(' one\n two '), 'three']));
  expect(printed.stderr).toBe('nest-deliveries: one two; three\n');
});
