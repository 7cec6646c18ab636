// oxlint-disable-next-line typescript/triple-slash-reference -- keeps the types in the published declarations
/// <reference types="handlebars" preserve="true" />
import { create, parse, type TemplateDelegate } from 'handlebars';
import type { EmailKind, TemplateView } from './email-kind';
import { bindBlocksToCaller, passCallerContext } from './partial-blocks';
import { writingDirection, fallbackLanguages } from './language';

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
export const subjectPrefix = /^\s*subject\s*:/i;

/**
 * Parses a template. The text half of a kind begins with a subject line, followed by an empty line.
 *
 * @throws Handlebars' error, with a `hash.loc` or a line number in its message
 */
export function parseTemplate({ role, half, source }: TemplateFile): ParsedTemplate {
  if (role !== 'kind' || half !== 'text') return { subject: undefined, body: parse(source) };
  const [first = '', ...rest] = source.split('\n');
  // Replace the subject with an empty line to keep the line numbers.
  return { subject: parse(first.replace(subjectPrefix, '')), body: parse(['', ...rest].join('\n')) };
}

/**
 * A compiled template or subject.
 *
 * @param brand the sender's name, `@brand` in templates. Default: that of the module
 */
type RenderTemplate = (view: TemplateView, brand?: string) => string;

/** The compiled halves and subject of a kind. */
export interface CompiledKind {
  readonly subject: RenderTemplate;
  readonly text: RenderTemplate;
  readonly html: RenderTemplate;
  /** The kind's templates in other languages, by language tag. */
  readonly translations?: ReadonlyMap<string, CompiledKind>;
}

/** The compiled templates of all kinds, by the name of the kind. */
export type TemplateSet = ReadonlyMap<string, CompiledKind>;

/**
 * Options for Handlebars that allow only what `checkTemplates` can check. Unknown helpers would otherwise be treated as
 * fields.
 */
const strictCompileOptions = {
  strict: true,
  knownHelpersOnly: true,
  knownHelpers: { helperMissing: false, blockHelperMissing: false, with: false, log: false, lookup: false },
  preventIndent: true,
};

/** Returns the languages into which a kind's templates are translated. */
export const translatedLanguages = ({ name }: EmailKind, files: readonly TemplateFile[]): string[] => [
  ...new Set(files.flatMap((file) => (file.role === 'kind' && file.name === name ? (file.language ?? []) : []))),
];

/**
 * Returns the partials for a template. For each name, it picks the closest language, or else the file without a
 * language.
 */
export function selectPartials(files: readonly TemplateFile[], { half, language }: TemplateFile): TemplateFile[] {
  const parts = [undefined, ...fallbackLanguages(language).toReversed()].flatMap((tag) =>
    files.filter((file) => file.role === 'part' && file.half === half && file.language === tag),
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
  const compileKind = ({ name }: EmailKind, tag?: string): CompiledKind => {
    const kindFiles = files.filter((file) => file.role === 'kind' && file.name === name && file.language === tag);
    const effectiveLanguage = tag ?? language;
    const data = {
      brand,
      language: effectiveLanguage,
      direction: writingDirection(effectiveLanguage),
      english: fallbackLanguages(effectiveLanguage).includes('en'),
    };
    const compile = (half: TemplateFile['half'], part: keyof ParsedTemplate): RenderTemplate =>
      compileTemplate(
        kindFiles.find((file) => file.half === half)!,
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
        const translations = new Map(translatedLanguages(kind, files).map((tag) => [tag, compileKind(kind, tag)]));
        return [kind.name, { ...compileKind(kind), translations }];
      }),
  );
}

/**
 * Compiles the subject or the body of a template file. Each gets a separate Handlebars instance, because its partials
 * depend on its language, and only HTML is escaped.
 */
function compileTemplate(
  file: TemplateFile,
  part: keyof ParsedTemplate,
  files: readonly TemplateFile[],
  data: { readonly brand: string },
): RenderTemplate {
  const handlebars = bindBlocksToCaller(create());
  const options = { ...strictCompileOptions, noEscape: file.half === 'text' };
  for (const partial of part === 'body' ? selectPartials(files, file) : []) {
    handlebars.registerPartial(
      partial.name,
      handlebars.compile(passCallerContext(parseTemplate(partial).body), options),
    );
  }
  const template: TemplateDelegate<TemplateView> = handlebars.compile(
    passCallerContext(parseTemplate(file)[part]!),
    options,
  );
  return (view, brand = data.brand) => template(view, { data: { ...data, brand } });
}
