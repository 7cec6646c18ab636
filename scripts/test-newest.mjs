// `npm run test:newest -- [arguments of Jest]`: runs the specs of the start, database clients, emails, signatures and
// all HTTP adapters with the newest versions that our ranges admit. It works on a copy of the repository, so that child
// processes load those versions too, and the lock file stays as it is.
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { chooseNewest } from './choose-newest.cjs';

/** A package gives way to those before it if their peer ranges disagree. */
const packages = [
  ['pg', 'pg-cursor', 'pg-query-stream', 'postgres', 'typeorm', 'drizzle-orm', 'knex', 'kysely', 'sequelize'],
  ['@prisma/client', '@prisma/adapter-pg', '@prisma/orm-postgres', '@mikro-orm/core', '@mikro-orm/postgresql'],
  ['typeorm-transactional', '@nestjs-cls/transactional', 'nestjs-cls'],
  ['drizzle-orm', 'prisma', 'typeorm'].map((client) => `@nestjs-cls/transactional-adapter-${client}`),
  ['nodemailer', '@nestjs-modules/mailer', '@nestjs/mail'],
  ['standardwebhooks', 'svix', 'stripe', 'twilio', '@octokit/webhooks-methods', 'jose'],
  ['undici', 'handlebars'],
  ['common', 'core', 'testing', 'microservices'].map((name) => `@nestjs/${name}`),
  ['express', 'fastify', 'node'].map((adapter) => `@nestjs/platform-${adapter}`),
].flat();

const specs = [
  'test/queue/database/transactions/',
  'test/handlers/(clients|transaction-packages)',
  'test/webhooks/endpoints/publish/publish-clients',
  'test/(email|backchannel-logout|outbound-http)/',
  'test/webhooks/(core/vectors|outbox/outbox.slow|receiving/(receive|route-middleware|inbox/(hosts|http|recipes)))',
  'test/(queue/startup|deliveries|pages)/',
  'test/docs/(webhook-portal|customer-guide)',
  'test/package/(private-members|side-effects/)',
];

const copy = resolve('.data/newest');
const manifest = JSON.parse(readFileSync('package.json', 'utf8'));
const git = (...args) => execFileSync('git', args, { encoding: 'utf8' });

/** Clients that the package never imports have no range, so every later release counts. */
async function releasesOf(name) {
  const range = manifest.peerDependencies[name] ?? manifest.dependencies[name] ?? `>=${manifest.devDependencies[name]}`;
  const view = ['view', `${name}@${range}`, 'name', 'version', 'peerDependencies', '--json'];
  const { stdout } = await promisify(execFile)('npm', view, { maxBuffer: Infinity });
  return [JSON.parse(stdout)].flat();
}

/** Keeps the installed packages and the extracted releases of an earlier run. */
function copyRepository() {
  mkdirSync(copy, { recursive: true });
  for (const name of readdirSync(copy)) {
    if (name !== 'node_modules' && name !== '.data') rmSync(join(copy, name), { recursive: true });
  }
  const files = git('ls-files', '-z', '--cached', '--others', '--exclude-standard').split('\0');
  for (const file of files.filter((each) => existsSync(each))) cpSync(file, join(copy, file));
}

const newest = chooseNewest(await Promise.all(packages.map(releasesOf)));
for (const [name, version] of Object.entries(newest)) {
  const section = name in manifest.dependencies ? manifest.dependencies : manifest.devDependencies;
  console.log(`${name} ${version}${version === section[name] ? '' : `, instead of ${section[name]}`}`);
  section[name] = version;
}
copyRepository();
writeFileSync(join(copy, 'package.json'), JSON.stringify(manifest, null, 2));
// npm would compare the new versions with the peer ranges of the locked ones that they replace.
execFileSync('npm', ['install', '--force', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'], {
  cwd: copy,
  stdio: 'inherit',
});

const given = process.argv.slice(2);
const namesSpecs = given.length > 0 && !given[0].startsWith('-');
const jest = ['node_modules/jest/bin/jest.js', ...(namesSpecs ? [] : specs), ...given];
// Some specs extract earlier releases from the history.
const env = { ...process.env, TEST_NEWEST: '1', GIT_DIR: git('rev-parse', '--absolute-git-dir').trim() };
process.exitCode = spawnSync(process.execPath, jest, { cwd: copy, env, stdio: 'inherit' }).status ?? 1;
