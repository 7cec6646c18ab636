import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runTs } from '../support/ts-child';
import { reportFolder } from './support/report';

const read = (...path: string[]) => readFileSync(join(...path), 'utf8');

let current: string;

beforeAll(async () => {
  current = mkdtempSync(join(tmpdir(), 'nest-deliveries-surface-'));
  const { code, stdout, stderr } = await runTs('test/surface/support/write-surface.ts', {
    args: ['--out', current],
    env: { NODE_OPTIONS: '--max-semi-space-size=64' },
  });
  if (code !== 0) throw new Error(`The surface can't be read:\n${stdout}${stderr}`);
});

afterAll(() => rmSync(current, { recursive: true, force: true }));

describe('the report is up to date; otherwise, run `npm run surface`', () => {
  test('has a file per entry point', () => {
    expect(readdirSync(reportFolder)).toEqual(readdirSync(current));
  });

  test.each(readdirSync(reportFolder))('%s', (file) => {
    expect(read(reportFolder, file)).toBe(read(current, file));
  });
});
