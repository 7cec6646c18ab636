import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { releases } from '../support/releases/checkout';
import { runTs } from '../support/ts-child';
import { namesFile, offeredIn, releasedFolder, reportFolder } from './support/report';

/** SHA-256 of each list in `released`. Never change one: add the digest of a new release. */
const digests = {
  '0.1.0': 'f80267f54695e9316fa839394931c71083a0a0637d7ce15054d7f224dbcde900',
  '1.0.0-rc.1': 'e83b54d596b1a3ee027086a358bd354c1dc894e24027c0a67366e09da972add2',
  d05b1c9e: '3ea51a22e28f066fddef9995c069be4466681eea98629f9bf08c9e708b9a5b10',
  '1.0.0': 'dd4f613ba2c902ae3214df93274e5b5f41f03369d50f8d5814b4b46f121613d8',
  '1.1.0': '810b9e4501116097bcd05409796c6d53d58503ddfaced11a43957f4ff896d6aa',
  '1.2.0': '1f1aac085b8f9285b7bc39a2beaa92dae5f377ecae948c2bc019c3f927b25b6a',
  '1.3.0': '733a59f7a8fcbd17a5af7f12d6b630fba59481af0397793b1f9c4f0871605b0d',
  '1.4.0': '14171335208a7af08cf9f1b63f58e133abfeb442e308ed26661d3f94be8bd7d7',
  '1.5.0': 'd9fd4f11cf2424e751e94d0625e36ee74a35c1c4ad1335356d222143423f23b2',
  '1.6.0': 'bf3ad35b1773799f76363468fffec1aba2da1167ba05aeddb83422f6378b8991',
  '1.7.0': '7c751c59aee738638139b2eed5794fe41e3ecdcf100eff9010c2d04f4f07f241',
  '1.8.0': '9fa97ace6f8cfaa3e8fa3a1672b4aa0b845359dd9b85d65b9b654796f0aa8cf5',
};

/** What 0.1.0 offered and 1.0.0-rc.1 replaced, with the reason. Nothing of a later release belongs here. */
const replaced = [
  // 1.0.0-rc.1 gave these types another meaning. `WebhookEndpoints` has `EndpointRegistration` and `RegisteredEndpoint`.
  'member nest-deliveries/webhooks NewEndpoint#kinds',
  'member nest-deliveries/webhooks NewEndpoint#tenant',
  'member nest-deliveries/webhooks WebhookEndpoint#kinds',
  'member nest-deliveries/webhooks WebhookEndpoint#tenant',
  // Only the forms of the old dashboard pages posted here. Programs use the routes below `api`.
  'route admin /admin/deliveries/deliveries/*/cancel POST',
  'route admin /admin/deliveries/deliveries/*/retry POST',
  'route admin /admin/deliveries/deliveries/bulk POST',
  'route admin /admin/deliveries/pause POST',
  'route admin /admin/deliveries/resume POST',
];

const read = (...path: string[]) => readFileSync(join(...path), 'utf8');

let current: string;

beforeAll(async () => {
  current = mkdtempSync(join(tmpdir(), 'nest-deliveries-surface-'));
  const { code, stdout, stderr } = await runTs('test/surface/support/write-surface.ts', { args: ['--out', current] });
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

test('each release has a list', () => {
  expect(Object.keys(digests)).toEqual(Object.keys(releases));
});

describe.each(Object.entries(digests))('release %s', (release, digest) => {
  const list = read(releasedFolder, `${release}.txt`);

  test('has a frozen list of what it offered', () => {
    expect(createHash('sha256').update(list).digest('hex')).toBe(digest);
  });

  test('offered nothing that is gone: deprecate instead of removing or renaming', () => {
    const offered = new Set(offeredIn(read(current, namesFile)));
    expect(offeredIn(list).filter((name) => !offered.has(name))).toEqual(release === '0.1.0' ? replaced : []);
  });
});
