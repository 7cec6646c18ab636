import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** Installs another version of `@nestjs-modules/mailer`, once, and returns its folder. */
export function installOldMailer(version = '1.10.3'): string {
  // Inside the repository, so that the mailer finds today's NestJS.
  const prefix = join(__dirname, '../../../.data', `mailer-${version}`);
  const folder = join(prefix, 'node_modules', '@nestjs-modules', 'mailer');
  if (!existsSync(folder)) {
    const flags = ['--no-audit', '--ignore-scripts', '--legacy-peer-deps', '--omit=optional'];
    execFileSync('npm', ['install', '--prefix', prefix, ...flags, `@nestjs-modules/mailer@${version}`]);
  }
  return folder;
}
