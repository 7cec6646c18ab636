import { readFileSync, statSync } from 'node:fs';
import { InvalidEmailError } from '../errors';
import { missingNodemailerError } from '../smtp/load-nodemailer';

/** An object in the options of `sendMail` that may name a file, such as an attachment. */
type Part = Readonly<Record<string, unknown>>;

/** Matches the paths of the options at which nodemailer takes `{ path, content, filename, … }`. */
const partPathPattern = /^(?:text|html|watchHtml|amp|icalEvent|(?:attachments|alternatives)(?:\[\d+\])?)$/;

/** Whether nodemailer takes `{ path }` at this option in place of the bytes themselves. */
const isContentPath = (optionPath: string): boolean =>
  optionPath === 'raw' || partPathPattern.test(/^(.*)\.(?:content|raw)$/.exec(optionPath)?.[1] ?? '');

/** Whether nodemailer would open a local file for this object. It prefers `raw` to a file. */
export function namesLocalFile({ path, raw }: Part, optionPath: string): boolean {
  if (typeof path !== 'string' || path === '' || /^(?:https?:\/\/|data:)/i.test(path)) return false;
  return isContentPath(optionPath) || (partPathPattern.test(optionPath) && !raw);
}

/**
 * Reads the file that a part names, and returns what makes nodemailer send the same email without the file.
 *
 * @param checkSize throws if a file of this size is too large. It is called before the file is read
 * @throws InvalidEmailError
 */
export function withFileContent(part: Part, optionPath: string, checkSize: (bytes: number) => void): Part | Buffer {
  const { path, href: _unused, ...others } = part;
  const content = readFile(path as string, `${optionPath}.path`, checkSize);
  if (isContentPath(optionPath)) return content;
  const isNamedByPath = /^(?:attachments|alternatives)/.test(optionPath);
  return { ...others, ...(isNamedByPath && typeAndNameFromPath(part, optionPath)), content };
}

/** Reads a regular file. It reads synchronously, because the caller may delete the file without awaiting the call. */
function readFile(file: string, optionPath: string, checkSize: (bytes: number) => void): Buffer {
  const refuse = (cause: string): never => {
    throw new InvalidEmailError(
      optionPath,
      `names a file that cannot be read (${cause}). Correct the path, or pass content`,
    );
  };
  const attempt = <T>(work: () => T): T => {
    try {
      return work();
    } catch (error) {
      // The error's message quotes the path, which may name a person.
      return refuse((error as NodeJS.ErrnoException).code ?? 'unknown error');
    }
  };
  const stats = attempt(() => statSync(file));
  if (!stats.isFile()) refuse('not a regular file');
  checkSize(stats.size);
  return attempt(() => readFileSync(file));
}

/** The functions with which nodemailer maps between file names and content types. */
interface MimeTypes {
  detectMimeType(filename: string): string;
  detectExtension(contentType: string): string;
}

/** The loaded functions. Each `require` would resolve their path again. */
let loadedMimeTypes: MimeTypes | undefined;

/** Loads those functions from nodemailer, which is an optional dependency. */
function loadMimeTypes(): MimeTypes {
  try {
    return (loadedMimeTypes ??= require('nodemailer/lib/mime-funcs') as MimeTypes);
  } catch (cause) {
    throw missingNodemailerError(cause);
  }
}

/** Returns the content type and the file name that nodemailer derives from the path of a part that lacks them. */
function typeAndNameFromPath({ path, filename, contentType }: Part, optionPath: string): Part {
  if (filename) return {};
  const mimeTypes = loadMimeTypes();
  const type = typeof contentType === 'string' && contentType ? contentType : mimeTypes.detectMimeType(path as string);
  const getsName = optionPath.startsWith('attachments') && filename !== false && !/^message\//i.test(type);
  if (!getsName) return { contentType: type };
  const name = (path as string).split(/[/\\]/).at(-1)!.split('?')[0]!;
  return { contentType: type, filename: name.includes('.') ? name : `${name}.${mimeTypes.detectExtension(type)}` };
}
