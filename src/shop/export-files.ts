import { Injectable } from '@nestjs/common';
import { appendFile, mkdir, readdir, readFile, rm, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';

const folder = join('.data', 'exports');

/** Export files are kept as long as failed deliveries, since a retry continues their file. */
const retentionMs = 30 * 86_400_000;

/** Stands in for a file store. */
@Injectable()
export class ExportFiles {
  /**
   * Replaces everything from `position` on, so a part that is repeated after a crash is in the file only once.
   *
   * @returns the new length of the file
   */
  async write(id: string, position: number, text: string): Promise<number> {
    await appendFile(join(folder, id), '');
    await truncate(join(folder, id), position);
    await appendFile(join(folder, id), text);
    return position + Buffer.byteLength(text);
  }

  read(id: string): Promise<Buffer> {
    return readFile(join(folder, id));
  }

  /** Deletes the files that are past their retention. Creates the folder if it is missing. */
  async deleteOld(): Promise<void> {
    await mkdir(folder, { recursive: true });
    for (const name of await readdir(folder)) {
      const { mtimeMs } = await stat(join(folder, name));
      if (mtimeMs < Date.now() - retentionMs) await rm(join(folder, name), { force: true });
    }
  }
}
