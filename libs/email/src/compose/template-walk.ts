/// <reference types="handlebars" preserve="true" />
import type { Field, Fields } from './email-kind';
import { HtmlPlaces, type HtmlPlace } from './html-places';
import type { TemplateFile } from './templates';

/** How a template may use a value. */
type Shape =
  | { readonly is: 'text' | 'link' | 'flag' }
  | { readonly is: 'each'; readonly of: Shape }
  | { readonly is: 'fields'; readonly of: Fields };

/** A value that a template refers to, and the field that it comes from, if any. */
interface Value {
  readonly shape: Shape;
  /** The path of the field: `link`, or `items[].name` for a field of list items. */
  readonly path?: string | undefined;
  /** The one attribute that the value may fill, besides those for plain text. */
  readonly attribute?: string;
}

/** The names that are available at a position in a template. */
interface Scope {
  readonly self: Value;
  readonly names: ReadonlyMap<string, Value>;
  readonly parent?: Scope | undefined;
}

/** Creates the scope in which `this` is the given value, and its fields are available by name. */
export const scopeOf = (self: Value, parent?: Scope): Scope => ({
  self,
  parent,
  names: new Map(
    self.shape.is !== 'fields'
      ? []
      : Object.entries(self.shape.of).map(([name, field]) => [
          name,
          { shape: shapeOf(field), path: self.path === undefined ? name : `${self.path}.${name}` },
        ]),
  ),
});

/** Returns the value that stands for an item of a list. */
const itemOf = ({ path }: Value, shape: Shape): Value => ({
  shape,
  path: path === undefined ? undefined : `${path}[]`,
});

/** Returns how a template may use a field of this type. */
function shapeOf(field: Field): Shape {
  switch (field.is) {
    case 'optional':
      return shapeOf(field.of);
    case 'list':
      return { is: 'each', of: { is: 'fields', of: field.of } };
    case 'prose':
      return { is: 'each', of: { is: 'each', of: { is: 'text' } } };
    case 'number':
      return { is: 'text' };
    default:
      return field;
  }
}

/** A mistake in a template. */
export interface TemplateProblem {
  readonly path: string;
  readonly line: number;
  readonly rule: string;
}

/** Parsed partials by name. */
export type Parts = ReadonlyMap<string, { readonly file: TemplateFile; readonly body: hbs.AST.Program }>;

/** A call of a partial in a template, with or without a block. */
type PartCall = hbs.AST.PartialStatement | hbs.AST.PartialBlockStatement;

/** Attributes that contain plain text. Other attributes may load or execute their value. */
const readable: readonly string[] = ['alt', 'title', 'aria-label'];
/** The values that begin with `@`. Handlebars provides the last three within `{{#each}}`. */
const variables = new Map<string, Value>([
  ['brand', { shape: { is: 'text' } }],
  ['language', { shape: { is: 'text' }, attribute: 'lang' }],
  ['direction', { shape: { is: 'text' }, attribute: 'dir' }],
  ...['english', 'first', 'last', 'index'].map((name): [string, Value] => [name, { shape: { is: 'flag' } }]),
]);

/** Checks the text or HTML template of a kind, with its partials. It collects the used fields and the problems. */
export class TemplateWalk {
  readonly problems: TemplateProblem[] = [];
  /** The line where each field is first used, by path. */
  readonly used = new Map<string, number>();
  /** The template that is being checked, followed by the partials that it is currently inside. */
  private readonly open: TemplateFile[] = [];
  /** The line of the outermost template that calls the current partial. */
  private line = 1;
  private html = new HtmlPlaces();
  /** The values and partials that the current file outputs, by the index of their placeholder. */
  private printed: { readonly value: Value | undefined; readonly line: number }[] = [];

  constructor(private readonly parts: Parts) {}

  /** Checks a whole template or partial in the given scope. */
  file(file: TemplateFile, body: hbs.AST.Program, scope: Scope): void {
    const { html, printed } = this;
    this.html = new HtmlPlaces();
    this.printed = [];
    this.open.push(file);
    this.program(body, scope);
    if (file.half === 'html') this.html.places().forEach((place, index) => this.checkPlace(place, index));
    this.open.pop();
    this.html = html;
    this.printed = printed;
  }

  /** Checks the subject, which is a single header line, so that only single-line values are allowed. */
  subject(file: TemplateFile, body: hbs.AST.Program, scope: Scope): void {
    this.open.push(file);
    for (const statement of body.body) {
      const value = isMustache(statement) ? this.mustache(statement, scope) : undefined;
      const fits = statement.type === 'ContentStatement' || (isMustache(statement) && value?.shape.is === 'text');
      if (!fits && (value || !isMustache(statement))) {
        this.problem(1, 'the subject is a header and can contain only text and one-line {{fields}}');
      }
    }
    this.open.pop();
  }

  /** Checks each statement of a template or of a block's body. */
  private program(program: hbs.AST.Program | undefined, scope: Scope): void {
    if (!program) return;
    if (program.blockParams?.length) this.problem(lineOf(program), 'block parameters (`as |x|`) are not available');
    for (const statement of program.body) this.statement(statement, scope);
  }

  /** Checks one statement of a template, according to its type. */
  private statement(statement: hbs.AST.Statement, scope: Scope): void {
    switch (statement.type) {
      case 'ContentStatement':
        // The type lacks `original`, the text before Handlebars strips whitespace.
        return this.html.content((statement as unknown as { readonly original: string }).original);
      case 'CommentStatement':
        return;
      case 'MustacheStatement':
        return this.print(this.mustache(statement as hbs.AST.MustacheStatement, scope), lineOf(statement));
      case 'BlockStatement':
        return this.block(statement as hbs.AST.BlockStatement, scope);
      case 'PartialStatement':
      case 'PartialBlockStatement':
        return this.part(statement as PartCall, scope);
      default:
        return this.problem(lineOf(statement), 'decorators are not available');
    }
  }

  /** Checks a `{{…}}`, and returns the value that it outputs. */
  private mustache(statement: hbs.AST.MustacheStatement, scope: Scope): Value | undefined {
    const line = lineOf(statement);
    if (!statement.escaped) {
      this.problem(line, 'a value is not escaped: write {{…}} instead of {{{…}}} or {{&…}}');
    }
    if (statement.params.length > 0 || statement.hash) {
      this.problem(line, 'the only helpers are if, unless and each');
      return undefined;
    }
    return this.resolve(statement.path, scope);
  }

  /** Records that a value or a partial is output at the current position of the HTML. */
  private stands(value: Value | undefined, line: number): void {
    this.printed[this.html.value()] = { value, line };
  }

  /** Records that a value is output, and reports one that can't be: a flag or a list. */
  private print(value: Value | undefined, line: number): void {
    this.stands(value, line);
    if (value && value.shape.is !== 'text' && value.shape.is !== 'link') {
      this.problem(line, `${nameOf(value)} is ${value.shape.is === 'flag' ? 'for {{#if}}' : 'a list, for {{#each}}'}`);
    }
  }

  /** Checks an `{{#if}}`, `{{#unless}}` or `{{#each}}` block, with both of its branches. */
  private block(block: hbs.AST.BlockStatement, scope: Scope): void {
    const helper = block.path.original;
    const line = lineOf(block);
    const [argument, extraArgument] = block.params;
    if (!['if', 'unless', 'each'].includes(helper) || !argument || extraArgument || block.hash) {
      return this.problem(line, 'the blocks are {{#if field}}, {{#unless field}} and {{#each field}}');
    }
    const value = this.resolve(argument, scope);
    this.html.branch();
    if (helper !== 'each') this.program(block.program, scope);
    else if (value?.shape.is === 'each') this.program(block.program, scopeOf(itemOf(value, value.shape.of), scope));
    else if (value) this.problem(line, `${nameOf(value)} is not a list, so {{#each}} cannot be used`);
    this.program(block.inverse, scope);
  }

  /** Checks a call of a partial: the partial itself, and the block that is passed to it. */
  private part(statement: PartCall, scope: Scope): void {
    const line = lineOf(statement);
    const name = (statement.name as hbs.AST.PathExpression).original;
    this.stands(undefined, line);
    if (name !== '@partial-block') this.enter(name, line, this.passed(statement, scope));
    if (!('program' in statement)) return;
    const hidden = statement.hash?.pairs.find(({ key }) => scope.names.has(key));
    if (hidden) this.problem(line, `${hidden.key} is also a field, which it would hide from the block: rename it`);
    this.program(statement.program, scope);
  }

  /** Checks the body of a partial, unless the partial is missing or recursive. */
  private enter(name: string, line: number, scope: Scope): void {
    const part = this.parts.get(name);
    if (!part) return this.problem(line, `there is no part "${name}" for this format`);
    if (this.open.includes(part.file)) return this.problem(line, `part "${name}" contains itself`);
    const caller = this.line;
    // Report fields used in a partial at the line that calls it.
    this.line = this.open.length === 1 ? line : this.line;
    this.file(part.file, part.body, scope);
    this.line = caller;
  }

  /**
   * Returns the scope of a partial, which has only the arguments that it is passed. An argument counts as used only if
   * the partial uses it.
   */
  private passed({ params, hash }: PartCall, scope: Scope): Scope {
    const [param] = params;
    const self = (param && this.find(param, scope)) ?? { shape: { is: 'fields', of: {} } };
    const names = (hash?.pairs ?? []).flatMap(({ key, value }): [string, Value][] => {
      const found = this.find(value, scope);
      return found ? [[key, found]] : [];
    });
    const inner = scopeOf(self);
    return { ...inner, names: new Map([...inner.names, ...names]) };
  }

  /** Looks up the value of an expression, and records its field as used. */
  private resolve(expression: hbs.AST.Expression, scope: Scope): Value | undefined {
    const value = this.find(expression, scope);
    if (value) this.use(value, lineOf(expression));
    return value;
  }

  /** Looks up the value of an expression. If there is none, it reports a problem and returns undefined. */
  private find(expression: hbs.AST.Expression, scope: Scope): Value | undefined {
    if (expression.type === 'StringLiteral') return literalOf((expression as hbs.AST.StringLiteral).value);
    if (expression.type === 'NumberLiteral') return { shape: { is: 'text' } };
    if (expression.type === 'BooleanLiteral') return { shape: { is: 'flag' } };
    if (expression.type !== 'PathExpression') {
      this.problem(lineOf(expression), 'only fields, strings, numbers, true and false can be used');
      return undefined;
    }
    const { data, depth, parts, original } = expression as hbs.AST.PathExpression;
    if (data) {
      const rule = `${original} is not available; use @brand, @language, @direction, @english, @first, @last or @index`;
      return variables.get(parts.join('.')) ?? this.unknown(expression, rule);
    }
    let targetScope: Scope | undefined = scope;
    for (let levelsUp = depth; levelsUp > 0; levelsUp -= 1) targetScope = targetScope?.parent;
    const [name] = parts;
    const value = name === undefined ? targetScope?.self : targetScope?.names.get(name);
    // Nested paths such as `a.b` are not supported.
    if (value && parts.length <= 1) return value;
    return this.unknown(expression, `there is no field "${original}"${known(targetScope)}`);
  }

  /** Records the line in which a value's field is first used. */
  private use({ path }: Value, line: number): void {
    if (path === undefined || this.used.has(path)) return;
    this.used.set(path, this.open.length > 1 ? this.line : line);
  }

  /** Reports an expression that names no available value. */
  private unknown(expression: hbs.AST.Expression, rule: string): undefined {
    this.problem(lineOf(expression), rule);
    return undefined;
  }

  /** Reports a value that is output in an HTML context where escaping doesn't protect it. */
  private checkPlace(place: HtmlPlace, index: number): void {
    const { value, line } = this.printed[index]!;
    if (place.is === 'text') return;
    const text = value ? nameOf(value) : 'a part';
    if (place.is === 'nowhere') {
      return this.problem(line, `${text} cannot be escaped here: use it only in text or in a quoted attribute`);
    }
    if (!value) return this.problem(line, 'a part cannot be used in an attribute');
    if (place.name === value.attribute) return;
    if (readable.includes(place.name)) return;
    if (!holdsUrl(place)) {
      const allowed = `${readable.join(', ')}, href, background and the src of an image`;
      return this.problem(line, `${text} cannot be used in ${place.name}, only in ${allowed}`);
    }
    const isLink = value.shape.is === 'link';
    if ((isLink && place.pieces.length === 1) || this.hasFixedTarget(place)) return;
    this.problem(
      line,
      `${place.name} must contain only a link field, and ${text} is ${isLink ? 'not alone' : 'not a link'}. ` +
        'Other values can follow {{link}}/, https://host/, mailto:, tel: or cid:',
    );
  }

  /** Whether a URL begins with its scheme and host, so that the values after them can't change where it leads. */
  private hasFixedTarget({ pieces, certain }: Attribute): boolean {
    const [first, second] = pieces.slice(0, certain);
    if (typeof first === 'string') return /^(?:https?:\/\/[^\s/?#]+[/?#]|(?:mailto|tel|sms|cid):|#)/i.test(first);
    const beginsWithLink = first !== undefined && this.printed[first]?.value?.shape.is === 'link';
    return beginsWithLink && /^[/?#]/.test(String(second));
  }

  /** Reports a problem in the current file, unless it is reported already. */
  private problem(line: number, rule: string): void {
    const { path } = this.open.at(-1)!;
    if (this.problems.some((each) => each.path === path && each.line === line && each.rule === rule)) return;
    this.problems.push({ path, line, rule });
  }
}

/** The context of a value inside a quoted HTML attribute. */
type Attribute = Extract<HtmlPlace, { is: 'attribute' }>;

/**
 * Whether an attribute is the URL of a link or an image, also in Outlook's VML. Other tags would run or embed the
 * target of `src`.
 */
const holdsUrl = ({ tag, name }: Attribute): boolean =>
  name === 'href' || name === 'background' || (name === 'src' && /^(?:img|v:\w+)$/.test(tag));

const isMustache = (statement: hbs.AST.Statement): statement is hbs.AST.MustacheStatement =>
  statement.type === 'MustacheStatement';

const lineOf = ({ loc }: hbs.AST.Node): number => loc.start.line;

/** Names a value in an error message. */
const nameOf = ({ path }: Value): string => (path === undefined ? 'this value' : `"${path}"`);

/**
 * Returns the value for a string literal that is passed to a partial. It is fixed, so a URL is also allowed in a
 * `href`.
 */
const literalOf = (text: string): Value => ({ shape: { is: /^https?:\/\//.test(text) ? 'link' : 'text' } });

/** Returns the end of the error about an unknown field, which lists the fields that are in scope. */
const known = (scope: Scope | undefined): string =>
  scope && scope.names.size > 0 ? `; known fields: ${[...scope.names.keys()].join(', ')}` : ' here';
