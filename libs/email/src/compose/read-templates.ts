import { isUtf8 } from 'node:buffer';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { EmailTemplateError } from '../errors';
import { languageTag } from './language';
import type { TemplateFile } from './templates';

/** Matches `<name>[.<language>].<text|html>.hbs`, and captures those three parts. */
const templateFileNamePattern = /^([a-z][a-z0-9-]*)(?:\.([\w-]+))?\.(text|html)\.hbs$/;
/** Matches the endings of Handlebars files. Only `.hbs` is read, and the others are refused instead of ignored. */
const handlebarsEndingPattern = /\.(?:hbs|handlebars)$/i;
/** Matches the names that only our templates have. A folder below ours may hold those of a mailer. */
const halfEndingPattern = /\.(?:text|html)\.(?:hbs|handlebars)$/i;

const translationAdvice = 'A translation has a language tag after its name: <name>.pt-BR.text.hbs.';

/**
 * Reads the templates of a folder: kinds from the folder itself, partials from `parts/`. Missing partials are taken
 * from this package.
 *
 * @param advice what else to do if the folder does not exist
 * @throws EmailTemplateError when the folder does not exist, or has a template with a wrong name or in a wrong place
 */
export function readTemplates(folder: string, advice?: string): TemplateFile[] {
  if (!existsSync(folder)) {
    const problem = `EmailModule: templates must be the folder of the templates; there is no folder ${folder}.`;
    throw new EmailTemplateError(advice ? `${problem} ${advice}.` : problem);
  }
  const partsFolder = join(folder, 'parts');
  const parts = existsSync(partsFolder) ? readTemplateFolder(partsFolder, 'part') : [];
  const isNotOverridden = (file: TemplateFile): boolean => !parts.some((other) => isSameTemplate(other, file));
  const files = [
    ...readTemplateFolder(folder, 'kind'),
    ...parts,
    ...readTemplateFolder(findBuiltInParts(), 'part').filter(isNotOverridden),
  ];
  refuseMisplaced(folder, files);
  return files;
}

/** Throws if a folder that isn't read, such as `de/`, has a template with the name of one of `files`. */
function refuseMisplaced(folder: string, files: readonly TemplateFile[]): void {
  const readFolders = [join(folder, '.'), join(folder, 'parts')];
  const misplaced = findTemplatesBelow(folder).filter(
    (path) => !readFolders.includes(dirname(path)) && files.some(({ name }) => basename(path).startsWith(`${name}.`)),
  );
  if (misplaced.length === 0) return;
  const problem = `templates must be directly in ${displayPath(folder)}, or in its folder parts. ${translationAdvice}`;
  throw new EmailTemplateError(misplaced.map((path) => `${displayPath(path)}:1: ${problem}`).join('\n'));
}

/** Returns the paths of the text and HTML templates in a folder, and in `depth` levels of folders below it. */
function findTemplatesBelow(folder: string, depth = 2): string[] {
  return visibleNamesIn(folder).flatMap((name) => {
    const path = join(folder, name);
    if (halfEndingPattern.test(name)) return path;
    try {
      return depth > 0 ? findTemplatesBelow(path, depth - 1) : [];
    } catch {
      // It is a file, or a folder that this process can't read, such as `lost+found` on a volume.
      return [];
    }
  });
}

/** Lists a folder. Editors, macOS and Kubernetes leave hidden entries such as `._welcome.text.hbs` and `..data`. */
const visibleNamesIn = (folder: string): string[] =>
  readdirSync(folder)
    .filter((name) => !name.startsWith('.'))
    .toSorted();

/** Whether two files have the same name, format and language. */
const isSameTemplate = (one: TemplateFile, other: TemplateFile): boolean =>
  one.name === other.name && one.half === other.half && one.language === other.language;

/** Reads the `.hbs` files directly in a folder, as templates of kinds or as partials. */
function readTemplateFolder(folder: string, role: TemplateFile['role']): TemplateFile[] {
  const files: TemplateFile[] = [];
  for (const file of visibleNamesIn(folder)) {
    if (!handlebarsEndingPattern.test(file)) continue;
    const path = displayPath(join(folder, file));
    const [, name, tag, half] = templateFileNamePattern.exec(file) ?? [];
    const language = languageTag(tag);
    if (name === undefined || (tag !== undefined && language === undefined)) {
      throw new EmailTemplateError(
        `${path}:1: templates must be named <name>.text.hbs or <name>.html.hbs. ${translationAdvice}`,
      );
    }
    const text = decodeTemplate(readFileSync(join(folder, file)));
    const template = { path, name, half: half as TemplateFile['half'], role, language, ...text };
    const duplicate = files.find((other) => isSameTemplate(other, template));
    if (duplicate) {
      throw new EmailTemplateError(`${path}:1: has the same language as ${duplicate.path}. Remove one of them.`);
    }
    files.push(template);
  }
  return files;
}

/** The content of a template file in another encoding than UTF-8. */
const notUtf8 = { source: '', unreadable: 'is not UTF-8, or has a NUL character: save it as UTF-8' };

/** Decodes a template file, and normalizes its line endings. */
function decodeTemplate(bytes: Buffer): Pick<TemplateFile, 'source' | 'unreadable'> {
  // English text in UTF-16 without a byte order mark is valid UTF-8, with a NUL beside each letter.
  if (!isUtf8(bytes) || bytes.includes(0)) return notUtf8;
  return { source: new TextDecoder().decode(bytes).replaceAll(/\r*\n|\r/g, '\n') };
}

/** Returns a path as error messages show it: relative to the working directory. */
export const displayPath = (path: string): string => relative(process.cwd(), path) || '.';

/** Where this package keeps its built-in partials, relative to its root. */
const builtInPartsPath = join('templates', 'email', 'parts');

/**
 * Finds the folder of this package's built-in partials. It searches the folders above this file, since sources, builds
 * and the installed package have different depths.
 */
function findBuiltInParts(): string {
  for (let above = __dirname; ; above = dirname(above)) {
    if (existsSync(join(above, builtInPartsPath, 'layout.html.hbs'))) return join(above, builtInPartsPath);
    if (dirname(above) === above) break;
  }
  throw new EmailTemplateError(
    'EmailModule needs the folder templates/email/parts of this package, which is missing next to its code. Exclude the package from ' +
      'your bundle, or copy the folder along.',
  );
}
