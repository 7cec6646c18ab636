import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

/** A line of a V8 stack trace. */
export interface Frame {
  /** Such as `CrmClient.call`; undefined for anonymous functions. */
  readonly name: string | undefined;
  /** Without the part that says where the application is installed. */
  readonly file: string;
  readonly line: number;
  /** Not in Node or a dependency. */
  readonly isOfApplication: boolean;
}

const framePattern = /^\s+at (?:async )?(?:(.+?)(?: \[as [^\]]*\])? \((.+):(\d+):\d+\)|(.+):(\d+):\d+)$/;
/** Only the end of a stack is read, since a message can be megabytes long. */
const readAtMost = 20_000;
const longestLine = 600;

const slashed = (path: string): string => path.replaceAll('\\', '/');

function pathOf(location: string): string {
  try {
    return slashed(location.startsWith('file://') ? fileURLToPath(location) : location);
  } catch {
    return location;
  }
}

let ownFolders: readonly string[] | undefined;

/** This package may be linked instead of installed, and source maps may change its paths. In a bundle it has no folder. */
function isOwn(path: string): boolean {
  ownFolders ??= [
    typeof __filename === 'string' ? __filename : '',
    ...(new Error().stack ?? '').split('\n', 2),
  ].flatMap((each) => {
    const [, , named, , plain] = framePattern.exec(each) ?? [];
    return /^(.+\/)queue\/src\/send\/stack-frames\.[jt]s$/.exec(pathOf(named ?? plain ?? each))?.[1] ?? [];
  });
  return ownFolders.some((folder) => path.startsWith(folder));
}

const ofTypeOrm = new Map<string, boolean>();

/** TypeORM's source maps point out of `node_modules`, into the application's `src`. */
function isOfTypeOrm(path: string): boolean {
  const compiled = path.replace(/^(.*)\/src\/(.+)\.ts$/, '$1/node_modules/typeorm/$2.js');
  if (compiled === path || path.startsWith('//')) return false;
  if (ofTypeOrm.size >= 1_000) ofTypeOrm.clear();
  if (!ofTypeOrm.has(path)) ofTypeOrm.set(path, existsSync(compiled) && !existsSync(path));
  return ofTypeOrm.get(path)!;
}

/** Relative to the working directory. A file elsewhere starts at its source or build folder, or is only a name. */
function shortened(path: string): string {
  if (path.startsWith('node:')) return path;
  const inner = /^.*\/(node_modules\/.+)$/.exec(path) ?? /webpack:\/+(?:[^/]+\/\.\/)?(.+)$/.exec(path);
  if (inner) return inner[1]!;
  const root = `${slashed(process.cwd())}/`;
  if (path.startsWith(root)) return path.slice(root.length);
  return /^(?:.*\/)?((?:src|dist|build|lib)\/.+)$/.exec(path)?.[1] ?? path.slice(path.lastIndexOf('/') + 1);
}

/**
 * The frames that have a file, innermost first, without those of this package and of Node's event loop.
 *
 * @param message of the error. It can quote another stack, such as that of a receiver, which must not become a place
 */
export function framesOf(stack: string, message: string): Frame[] {
  const start = message === '' ? -1 : stack.indexOf(`: ${message}\n`);
  const lines = (start < 0 ? stack : stack.slice(start + message.length + 2)).slice(-readAtMost).split('\n');
  return lines.flatMap((text) => {
    const match = text.length <= longestLine && framePattern.exec(text);
    if (!match || (start < 0 && message.includes(text.trim()))) return [];
    const path = pathOf(match[2] ?? match[4]!);
    if (/^(eval at |node:internal\/process\/)/.test(path) || isOwn(path)) return [];
    const isForeign = /^node:|(^|\/)node_modules\//.test(path) || isOfTypeOrm(path);
    const name = match[1]?.replace(/^(Object|Function|Proxy)\./, '').replace(/\.?<anonymous>$/, '') || undefined;
    return [{ name, file: shortened(path), line: Number(match[3] ?? match[5]), isOfApplication: !isForeign }];
  });
}

export const frameText = ({ name, file, line }: Frame): string =>
  name === undefined ? `${file}:${line}` : `${name} (${file}:${line})`;
