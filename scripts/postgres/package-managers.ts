import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { versions } from './programs';

/** Unpacked programs. */
export interface Unpacked {
  readonly bin: string;
  /** Folders with shared libraries that the system may lack. */
  readonly libraries: readonly string[];
}

/**
 * Downloads PostgreSQL from the sources that the machine is configured to use, without root.
 *
 * @param target an empty folder for the result
 * @param scratch an empty folder for lists and archives
 */
type Download = (target: string, scratch: string) => Promise<Unpacked>;

/** By the name of the program, in the order in which they are tried. */
export const packageManagers: Readonly<Record<string, Download>> = {
  'apt-get': fromApt,
  micromamba: fromConda('micromamba'),
  mamba: fromConda('mamba'),
  conda: fromConda('conda'),
};

/** Gives apt its own lists and cache, and unpacks the packages instead of installing them. */
async function fromApt(target: string, scratch: string): Promise<Unpacked> {
  const archives = join(scratch, 'archives');
  for (const folder of [archives, join(scratch, 'lists')]) mkdirSync(join(folder, 'partial'), { recursive: true });
  const settings = [
    `Dir::State::lists "${scratch}/lists"`,
    `Dir::Cache "${scratch}"`,
    `Dir::Cache::archives "${archives}"`,
    'Debug::NoLocking "true"',
    'Acquire::Languages "none"',
    // The system's hooks write to its own folders.
    ...['Pre-Invoke', 'Post-Invoke', 'Post-Invoke-Success'].map((hook) => `#clear APT::Update::${hook}`),
  ];
  const config = join(scratch, 'apt.conf');
  writeFileSync(config, settings.map((line) => `${line};\n`).join(''));

  // A source that fails may not be the one with PostgreSQL.
  await run('apt-get', ['-c', config, '-q', 'update']).catch(() => undefined);
  const names = (await run('apt-cache', ['-c', config, 'pkgnames', 'postgresql-'], { capture: true })).split('\n');
  const version = versions.find((each) => names.includes(`postgresql-${each}`));
  if (version === undefined) throw new Error(`its sources have no PostgreSQL ${versions.at(-1)} or newer`);
  // apt adds the dependencies that the system lacks.
  const packages = [`postgresql-${version}`, `postgresql-client-${version}`, 'libpq5'];
  const flags = ['-qy', '--download-only', '--reinstall', '--no-install-recommends'];
  await run('apt-get', ['-c', config, 'install', ...flags, ...packages]);
  for (const name of readdirSync(archives).filter((each) => each.endsWith('.deb'))) {
    await run('dpkg-deb', ['--extract', join(archives, name), target]);
  }
  const architecture = readdirSync(join(target, 'usr/lib')).find((name) => name.includes('-linux-'))!;
  return {
    bin: join(target, `usr/lib/postgresql/${version}/bin`),
    libraries: ['usr/lib', 'lib'].map((folder) => join(target, folder, architecture)),
  };
}

function fromConda(program: string): Download {
  return async (target, scratch) => {
    const prefix = join(target, 'environment');
    const args = ['create', '--yes', '--prefix', prefix, '--override-channels', '--channel', 'conda-forge'];
    const env = { CONDA_PKGS_DIRS: scratch, CONDA_REGISTER_ENVS: 'false', MAMBA_ROOT_PREFIX: scratch };
    await run(program, [...args, `postgresql>=${versions.at(-1)}`], { env });
    return { bin: join(prefix, 'bin'), libraries: [] };
  };
}

/** Shows the program's output as progress, unless it is captured. */
async function run(program: string, args: string[], { capture = false, env = {} } = {}): Promise<string> {
  const child = spawn(program, args, { env: { ...process.env, ...env }, stdio: ['ignore', capture ? 'pipe' : 2, 2] });
  const [output, [code]] = await Promise.all([child.stdout ? text(child.stdout) : '', once(child, 'close')]);
  if (code !== 0) throw new Error(`${program} exited with code ${code}`);
  return output;
}
