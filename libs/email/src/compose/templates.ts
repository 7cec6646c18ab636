// oxlint-disable-next-line typescript/triple-slash-reference -- keeps the types in the published declarations
/// <reference types="handlebars" preserve="true" />
import { create, parse, type TemplateDelegate } from 'handlebars';
import type { EmailKind, View } from './email-kind';
import { bindBlocks, withCallers } from './partial-blocks';
import { directionOf, fallbacksOf } from './language';

/** A Handlebars file that has been read from the templates folder. */
export interface TemplateFile {
  /** The path as shown in error messages. */
  readonly path: string;
  readonly name: string;
  readonly half: 'text' | 'html';
  /** The template of a message kind, or a partial shared by several. */
  readonly role: 'kind' | 'part';
  /** The language tag in the file's name, or undefined for the default language. */
  readonly language?: string | undefined;
  readonly source: string;
  /** Why the file could not be read as text. */
  readonly unreadable?: string;
}

/** The syntax trees of a template file. */
export interface ParsedTemplate {
  /** The text after `Subject:` in the first line. Only the text template of a kind has one. */
  readonly subject: hbs.AST.Program | undefined;
  readonly body: hbs.AST.Program;
}

/** The prefix of the first line of a text half. */
export const subjectMark = /^\s*subject\s*:/i;

/**
 * Parses a template. The text half of a kind begins with a subject line, followed by an empty line.
 *
 * @throws Handlebars' error, with a `hash.loc` or a line number in its message
 */
export function parseTemplate({ role, half, source }: TemplateFile): ParsedTemplate {
  if (role !== 'kind' || half !== 'text') return { subject: undefined, body: parse(source) };
  const [first = '', ...rest] = source.split('\n');
  // Replace the subject with an empty line to keep the line numbers.
  return { subject: parse(first.replace(subjectMark, '')), body: parse(['', ...rest].join('\n')) };
}

/**
 * A compiled template or subject.
 *
 * @param brand the sender's name, `@brand` in templates. Default: that of the module
 */
type Render = (view: View, brand?: string) => string;

/** The compiled halves and subject of a kind. */
export interface Rendering {
  readonly subject: Render;
  readonly text: Render;
  readonly html: Render;
  /** The kind's templates in other languages, by language tag. */
  readonly translations?: ReadonlyMap<string, Rendering>;
}

/** The compiled templates of all kinds, by the name of the kind. */
export type TemplateSet = ReadonlyMap<string, Rendering>;

/**
 * Options for Handlebars that allow only what `checkTemplates` can check. Unknown helpers would otherwise be treated as
 * fields.
 */
const strictly = {
  strict: true,
  knownHelpersOnly: true,
  knownHelpers: { helperMissing: false, blockHelperMissing: false, with: false, log: false, lookup: false },
  preventIndent: true,
};

/** Returns the languages into which a kind's templates are translated. */
export const languagesOf = ({ name }: EmailKind, files: readonly TemplateFile[]): string[] => [
  ...new Set(files.flatMap((file) => (file.role === 'kind' && file.name === name ? (file.language ?? []) : []))),
];

/**
 * Returns the partials for a template. For each name, it picks the closest language, or else the file without a
 * language.
 */
export function partsFor(files: readonly TemplateFile[], { half, language }: TemplateFile): TemplateFile[] {
  const parts = [undefined, ...fallbacksOf(language).toReversed()].flatMap((each) =>
    files.filter((file) => file.role === 'part' && file.half === half && file.language === each),
  );
  return [...new Map(parts.map((file) => [file.name, file])).values()];
}

/**
 * Compiles checked templates.
 *
 * @param files checked by `checkTemplates`
 * @param brand the sender's name, `@brand` in templates
 * @param language of the templates that have none in their name
 */
export function compileTemplates(
  kinds: readonly EmailKind[],
  files: readonly TemplateFile[],
  brand: string,
  language: string,
): TemplateSet {
  const renderingOf = ({ name }: EmailKind, tag?: string): Rendering => {
    const own = files.filter((file) => file.role === 'kind' && file.name === name && file.language === tag);
    const used = tag ?? language;
    const data = { brand, language: used, direction: directionOf(used), english: fallbacksOf(used).includes('en') };
    const compile = (half: TemplateFile['half'], part: keyof ParsedTemplate): Render =>
      compiled(
        own.find((file) => file.half === half)!,
        part,
        files,
        data,
      );
    return { subject: compile('text', 'subject'), text: compile('text', 'body'), html: compile('html', 'body') };
  };
  return new Map(
    kinds
      .filter(({ render }) => !render)
      .map((kind) => {
        const translations = new Map(languagesOf(kind, files).map((tag) => [tag, renderingOf(kind, tag)]));
        return [kind.name, { ...renderingOf(kind), translations }];
      }),
  );
}

/**
 * Compiles the subject or the body of a template file. Each gets a separate Handlebars instance, because its partials
 * depend on its language, and only HTML is escaped.
 */
function compiled(
  file: TemplateFile,
  part: keyof ParsedTemplate,
  files: readonly TemplateFile[],
  data: { readonly brand: string },
): Render {
  const handlebars = bindBlocks(create());
  const options = { ...strictly, noEscape: file.half === 'text' };
  for (const each of part === 'body' ? partsFor(files, file) : []) {
    handlebars.registerPartial(each.name, handlebars.compile(withCallers(parseTemplate(each).body), options));
  }
  const template: TemplateDelegate<View> = handlebars.compile(withCallers(parseTemplate(file)[part]!), options);
  return (view, brand = data.brand) => template(view, { data: { ...data, brand } });
}
