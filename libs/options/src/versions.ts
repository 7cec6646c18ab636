import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

/**
 * The version of this package. It is a constant because a bundled application has no package.json for it, and a test
 * compares the two.
 */
export const libraryVersion = '3.0.0';

/**
 * The lowest supported version of each peer dependency. A test compares the list with package.json, which a bundled
 * application doesn't have.
 */
export const lowestPeerVersions: Readonly<Record<string, string>> = {
  '@nats-io/jetstream': '3.0.0',
  '@nats-io/transport-node': '3.0.0',
  '@nestjs-modules/mailer': '1.9.1',
  '@nestjs/common': '10.0.0',
  '@nestjs/core': '10.0.0',
  '@nestjs/mail': '0.0.1',
  '@nestjs/schedule': '3.0.0',
  '@nestjs/swagger': '7.0.0',
  '@opentelemetry/api': '1.0.0',
  '@prometheus-io/client': '0.16.0',
  amqplib: '0.10.0',
  'class-transformer': '0.5.1',
  jose: '4.15.0',
  nodemailer: '6.9.0',
  pg: '8.11.0',
  'prom-client': '14.0.0',
  rxjs: '7.1.0',
  typeorm: '0.3.20',
  'typeorm-transactional': '0.1.1',
};

/** Whether `version` comes before `lowest`. */
export const isOlder = (version: string, lowest: string): boolean =>
  version.localeCompare(lowest, 'en', { numeric: true }) < 0;

/** Whether this process has already checked the versions of the peer dependencies. */
let hasCheckedPeers = false;

/**
 * Warns once of each peer dependency that the process has loaded in a version below its range. Package managers install
 * such versions if they are forced to.
 */
export function warnOfOutdatedPeers(): void {
  if (hasCheckedPeers) {
    return;
  }
  hasCheckedPeers = true;
  for (const [name, lowest] of Object.entries(lowestPeerVersions)) {
    const version = findLoadedVersion(name);
    if (version !== undefined && isOlder(version, lowest)) {
      process.emitWarning(`nest-deliveries needs ${name} ${lowest} or newer, but ${version} is installed. Update it.`);
    }
  }
}

/** Returns the version of a package that the process has loaded. Undefined if it is not loaded, and in a bundle. */
export function findLoadedVersion(name: string): string | undefined {
  try {
    // Bundlers would try to follow `require.resolve`.
    const localRequire = createRequire(__filename);
    const entry = localRequire.resolve(name);
    if (!(entry in localRequire.cache)) {
      return undefined;
    }
    // Many packages don't export their package.json.
    for (let folder = dirname(entry); folder !== dirname(folder); folder = dirname(folder)) {
      const path = join(folder, 'package.json');
      const manifest = (existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {}) as Record<string, string>;
      if (manifest.name === name) {
        return manifest.version;
      }
    }
    return undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns an error message if an override has installed a version of undici that can't send our requests. The check
 * doesn't load undici.
 */
export function undiciProblem(): string | undefined {
  const { version } = require('undici/package.json') as { version: string };
  if (!isOlder(version, '7.0.0')) {
    return undefined;
  }
  return (
    `nest-deliveries needs undici 7 or newer to send HTTP requests, but ${version} is installed. ` +
    'Remove the override or resolution of undici in your package.json, or limit it to other packages.'
  );
}
