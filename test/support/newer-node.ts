import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { findProgram } from './find-program';

/** The path of this Node if it is new enough, or else of Node 24 from conda-forge. Undefined if neither is at hand. */
export function newerNode(minVersion: 22 | 24): string | undefined {
  if (Number.parseInt(process.versions.node) >= minVersion) return process.execPath;
  const prefix = resolve('.data/node-24');
  const node = join(prefix, 'bin/node');
  if (existsSync(node)) return node;
  const conda = findProgram('micromamba', 'mamba', 'conda');
  if (!conda) return undefined;
  execFileSync(conda, ['create', '-qy', '-p', prefix, '--override-channels', '-c', 'conda-forge', 'nodejs=24']);
  return node;
}
