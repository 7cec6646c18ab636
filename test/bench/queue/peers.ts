import { execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { newerNode } from '../../support/newer-node';

/** The published packages that we compare with. */
export interface Peers {
  /** Path of Node 24 or newer. All contenders run on it. */
  readonly node: string;
  readonly load: (name: string) => Promise<unknown>;
  /** Versions of the packages and of Node, by name. */
  readonly versions: Readonly<Record<string, string>>;
}

const root = join(__dirname, '../../../../..');
const source = join(root, 'test/bench/queue/peers');
const folder = join(root, '.data/bench-peers');

/** Installs the packages once, into a folder that git ignores. */
export function installPeers(): Peers {
  const lock = join(folder, 'package-lock.json');
  const current =
    existsSync(lock) && readFileSync(lock, 'utf8') === readFileSync(join(source, 'package-lock.json'), 'utf8');
  if (!current || !existsSync(join(folder, 'node_modules'))) {
    mkdirSync(folder, { recursive: true });
    for (const file of ['package.json', 'package-lock.json']) copyFileSync(join(source, file), join(folder, file));
    const { status } = spawnSync('npm', ['ci', '--no-audit', '--no-fund'], {
      cwd: folder,
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    if (status !== 0) {
      throw new Error(`the packages that the bench compares with could not be installed into ${folder}`);
    }
  }
  return peers();
}

export function peers(): Peers {
  const require = createRequire(join(folder, 'package.json'));
  const node = newerNode(24);
  if (!node) throw new Error('The bench needs Node 24, or micromamba to install it from conda-forge.');
  const { dependencies } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { dependencies: object };
  return {
    node,
    load: async (name) => require(name) as unknown,
    get versions() {
      return {
        ...dependencies,
        node: execFileSync(node, ['-p', 'process.versions.node'], { encoding: 'utf8' }).trim(),
      };
    },
  };
}
