// Templates use a subset of Handlebars. The only helpers are `if`, `unless` and `each`, and partials see only the
// arguments that they are passed. The check can therefore trace every `{{…}}` to a field, through partials and lists,
// and verify that both halves use the same fields. An empty line must follow the subject, which prevents additional
// headers.
import { existsSync } from 'node:fs';
import type { EmailKind } from './email-kind';
import { readTemplates, displayPath } from './read-templates';
import {
  compileTemplates,
  translatedLanguages,
  selectPartials,
  type ParsedTemplate,
  parseTemplate,
  subjectPrefix,
  type TemplateFile,
  type TemplateSet,
} from './templates';
import { type ParsedPartials, createScope, type TemplateProblem, TemplateChecker } from './template-checker';
import { EmailTemplateError } from '../errors';

export type { TemplateProblem } from './template-checker';

/** The two formats of a kind's template, which are called its halves. */
const halves = ['text', 'html'] as const;

/**
 * Checks templates against message kinds. Reports missing halves, templates without a kind, unknown fields, fields that
 * only one half uses, values in places where escaping doesn't protect them, and text halves that don't begin with a
 * one-line subject.
 *
 * @param folder where missing halves belong, for the error message
 * @returns the problems, sorted by file and line
 */
export function checkTemplates(
  kinds: readonly EmailKind[],
  files: readonly TemplateFile[],
  folder = 'templates/email',
): TemplateProblem[] {
  const problems: TemplateProblem[] = [];
  const parsed = parseTemplates(files, problems);
  // An unreadable partial would be reported as missing in every template.
  if (files.some(({ role, unreadable }) => role === 'part' && unreadable)) return problems;
  const templates = files.filter(({ role }) => role === 'kind');
  for (const file of templates) {
    const kind = kinds.find(({ name }) => name === file.name);
    if (kind && !kind.render) continue;
    const rule = kind
      ? `kind "${file.name}" renders itself: remove its render, or the template`
      : `there is no message kind "${file.name}": add it, or remove the template`;
    problems.push({ path: file.path, line: 1, rule });
  }
  for (const kind of kinds.filter(({ render }) => !render)) {
    for (const language of [undefined, ...translatedLanguages(kind, files)]) {
      const [text, html] = halves.map((half) => {
        const file = templates.find(
          (candidate) => candidate.name === kind.name && candidate.half === half && candidate.language === language,
        );
        if (file) return checkHalf(kind, file, parsed, problems);
        const path = `${folder}/${kind.name}${language ? `.${language}` : ''}.${half}.hbs`;
        problems.push({ path, line: 1, rule: `is missing: kind "${kind.name}" needs a text and an HTML template` });
        return undefined;
      });
      if (text && html) problems.push(...findUnsharedFields(text, html), ...findUnsharedFields(html, text));
    }
  }
  return problems.toSorted(compareByPathAndLine);
}

function compareByPathAndLine(a: TemplateProblem, b: TemplateProblem): number {
  if (a.path === b.path) return a.line - b.line;
  return a.path < b.path ? -1 : 1;
}

/** The syntax tree of each template file that could be parsed. */
type ParsedTemplates = ReadonlyMap<TemplateFile, ParsedTemplate>;

/** The fields that a template file uses, each with the line of its first use. */
interface UsedFields {
  readonly file: TemplateFile;
  readonly used: ReadonlyMap<string, number>;
}

/** Checks the text or HTML template of a kind, adds to `problems`, and returns the fields that the template uses. */
function checkHalf(
  kind: EmailKind,
  file: TemplateFile,
  parsed: ParsedTemplates,
  problems: TemplateProblem[],
): UsedFields | undefined {
  const template = parsed.get(file);
  if (!template) return undefined;
  const scope = createScope({ shape: { is: 'fields', of: kind.fields } });
  const body = new TemplateChecker(parsedPartialsFor(file, parsed));
  body.checkFile(file, template.body, scope);
  // Walk the subject separately: it may use a field that neither half uses.
  const subject = new TemplateChecker(new Map());
  if (template.subject) subject.checkSubject(file, template.subject, scope);
  problems.push(
    ...checkSubjectLine(file),
    ...subject.problems,
    ...body.problems.filter((candidate) => !includesProblem(problems, candidate)),
  );
  return { file, used: body.usedFields };
}

/**
 * Checks that a text template begins with its subject and an empty line. Anything between them would become additional
 * headers.
 */
function checkSubjectLine({ path, half, source }: TemplateFile): TemplateProblem[] {
  if (half !== 'text') return [];
  const [first = '', second = ''] = source.split('\n');
  if (!subjectPrefix.test(first) || first.replace(subjectPrefix, '').trim() === '') {
    return [{ path, line: 1, rule: 'must begin with "Subject: …"' }];
  }
  if (/\p{Cc}/u.test(first.replace(subjectPrefix, '').trim())) {
    return [{ path, line: 1, rule: 'the subject is a header and must have no control characters' }];
  }
  if (second.trim() === '') return [];
  return [{ path, line: 2, rule: 'must be empty: templates can set no header except the subject' }];
}

/** Reports the fields that the first half of a kind uses and the other half doesn't. */
const findUnsharedFields = (one: UsedFields, other: UsedFields): TemplateProblem[] =>
  [...one.used]
    .filter(([field]) => !other.used.has(field))
    .map(([field, line]) => ({
      path: one.file.path,
      line,
      rule: `uses the field "${field}", which ${other.file.path} does not use: both must use the same fields`,
    }));

/** Parses each template file, and adds those that are unreadable or invalid to `problems`. */
function parseTemplates(files: readonly TemplateFile[], problems: TemplateProblem[]): ParsedTemplates {
  const parsed = new Map<TemplateFile, ParsedTemplate>();
  for (const file of files) {
    try {
      if (file.unreadable) problems.push({ path: file.path, line: 1, rule: file.unreadable });
      else parsed.set(file, parseTemplate(file));
    } catch (error) {
      problems.push({ path: file.path, line: errorLine(error), rule: 'is not valid Handlebars' });
    }
  }
  return parsed;
}

/** Returns the line of a syntax error of Handlebars. */
function errorLine(error: unknown): number {
  const { lineNumber, message } = error as { lineNumber?: number; message: string };
  return lineNumber ?? Number(/\bline (\d+)/.exec(message)?.[1] ?? 1);
}

/** Returns the parsed partials that a template can call, by name. */
function parsedPartialsFor(template: TemplateFile, parsed: ParsedTemplates): ParsedPartials {
  const available = selectPartials([...parsed.keys()], template);
  const partials = [...parsed].filter(([file]) => available.includes(file));
  return new Map(partials.map(([file, { body }]) => [file.name, { file, body }]));
}

/** Whether a problem is in the list already. A problem in a partial is reported once, although several kinds use it. */
const includesProblem = (problems: readonly TemplateProblem[], { path, line, rule }: TemplateProblem): boolean =>
  problems.some((candidate) => candidate.path === path && candidate.line === line && candidate.rule === rule);

/**
 * Reads, checks and compiles all templates of a folder at startup, so that any mistake prevents the start.
 *
 * @throws EmailTemplateError with one line per problem
 */
export function loadTemplates(
  folder: string,
  kinds: readonly EmailKind[],
  brand: string,
  language = 'en',
): TemplateSet {
  const files = readTemplatesIfNeeded(folder, kinds);
  const problems = checkTemplates(kinds, files, displayPath(folder));
  if (problems.length === 0) return compileTemplates(kinds, files, brand, language);
  const lines = problems.map(formatProblem);
  throw new EmailTemplateError(`Email templates do not match their message kinds:\n${lines.join('\n')}`);
}

/**
 * Checks the templates of a folder and returns one line per problem, such as `templates/email/welcome.html.hbs:12: …`.
 * Use it to fail a build for the same mistakes that would prevent the start.
 *
 * @throws EmailTemplateError when the folder does not exist
 */
export const checkTemplateFolder = (folder: string, kinds: readonly EmailKind[]): string[] =>
  checkTemplates(kinds, readTemplatesIfNeeded(folder, kinds), displayPath(folder)).map(formatProblem);

/** Reads the template files of a folder. The folder may be missing if all kinds render themselves. */
function readTemplatesIfNeeded(folder: string, kinds: readonly EmailKind[]): TemplateFile[] {
  if (kinds.length === 0) {
    return readTemplates(folder, 'If the module renders no emails, leave out kinds');
  }
  return kinds.every(({ render }) => render) && !existsSync(folder) ? [] : readTemplates(folder);
}

/** Formats a template problem as `path:line: rule`. */
const formatProblem = ({ path, line, rule }: TemplateProblem): string => `${path}:${line}: ${rule}`;
