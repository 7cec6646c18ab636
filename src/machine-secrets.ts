import { linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { newSecrets, readSecrets, type Secrets } from './secrets';

/**
 * Returns the secrets of a development machine. They are created at the first start and reused, so that earlier links
 * still work. Only the current user can read their file.
 */
export function machineSecrets(file = '.data/secrets.json'): Secrets {
  mkdirSync(dirname(file), { recursive: true });
  const temporaryFile = `${file}.${process.pid}`;
  writeFileSync(temporaryFile, JSON.stringify(newSecrets()), { mode: 0o600 });
  try {
    // If several processes start together, only one link succeeds. The file is complete before the others read it.
    linkSync(temporaryFile, file);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  } finally {
    rmSync(temporaryFile);
  }
  return readSecrets(readFileSync(file, 'utf8'), file);
}
