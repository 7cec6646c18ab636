import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Situation } from 'nest-deliveries';
import { firstLine, plainLine } from '../../libs/operations/src/judging/situation/text/first-line';
import { findProgram, isMissing } from '../support/find-program';

const docs = join(__dirname, '../../docs');
const rules = readFileSync(join(docs, 'observability/alert-rules.yml'), 'utf8');
const guide = readFileSync(join(docs, 'operations/runbooks.md'), 'utf8');
const headings = [...guide.matchAll(/^#+ (.+)$/gm)].map(([, heading]) => heading!);

/** The anchor that GitHub makes from a heading. */
const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replaceAll(/[^\w\s-]/g, '')
    .replaceAll(' ', '-');

it('every alert links to a heading that exists', () => {
  const alerts = [...rules.matchAll(/- alert: (\w+)/g)];
  const runbooks = [...rules.matchAll(/runbook_url: '[^#']+\/operations\/runbooks\.md#([\w-]+)'/g)].map(
    ([, anchor]) => anchor!,
  );
  expect(runbooks).toHaveLength(alerts.length);
  expect(runbooks.filter((anchor) => !headings.some((heading) => anchorOf(heading) === anchor))).toEqual([]);
});

it('runbooks quote the first line of the dashboard', () => {
  const now = new Date('2026-03-01T06:12:00Z');
  const receiver = (name: string): Partial<Situation> => ({ receiver: { channel: 'webhooks', lane: name, name } });
  const common = {
    since: now,
    waiting: 672,
    failed: 0,
    sameError: true,
    isOnly: true,
    further: [],
    firstExpiryAt: null,
  } as const;
  const situations: Partial<Situation>[] = [
    { ...common, kind: 'receiver_fails', ...receiver('Hooli'), error: '503' },
    { ...common, kind: 'most_fail', channel: 'webhooks', receivers: { count: 31, of: 40 } },
    { ...common, kind: 'receiver_refuses', ...receiver('Acme'), error: '422', failed: 340 },
    { ...common, kind: 'not_sending', channel: 'email' },
    { ...common, kind: 'behind', channel: 'email', backlog: null },
    { ...common, kind: 'paused', channel: 'email', until: null, pausedBy: null, problem: null },
    { ...common, kind: 'stuck', ...receiver('crm'), error: 'TypeError', stuck: 3 },
    { ...common, kind: 'not_sending', channel: 'handlers', title: 'archive' },
    { ...common, kind: 'database_down', since: null },
  ];
  const lines = situations.map((situation) => plainLine(firstLine(situation as Situation)));
  const quoted = [...headings, ...(guide.match(/(?<=^> ).+(?= …$)/gm) ?? [])];
  const without = lines.filter((line) => !quoted.some((start) => line.startsWith(start)));
  expect(without).toEqual([]);
});

const tests = join(__dirname, 'alert-rules.test.yml');

it('each alert has a test for promtool', () => {
  const tested = [...readFileSync(tests, 'utf8').matchAll(/alertname: (\w+)/g)].map(([, name]) => name);
  expect(new Set(tested)).toEqual(new Set([...rules.matchAll(/- alert: (\w+)/g)].map(([, name]) => name)));
});

const promtool = findProgram('promtool');

(isMissing('promtool', promtool, 'the tests of the alert rules') ? describe.skip : describe)('with promtool', () => {
  it('the rules pass their tests', () => {
    const { status, stdout, stderr } = spawnSync(promtool!, ['test', 'rules', tests], { encoding: 'utf8' });
    expect({ status, output: status === 0 ? '' : stdout + stderr }).toEqual({ status: 0, output: '' });
  });
});
