/// <reference types="handlebars" preserve="true" />
import type { Field, Fields } from './email-kind';
import { HtmlContextScanner, type HtmlContext } from './html-contexts';
import type { TemplateFile } from './templates';

/** How a template may use a value. */
type ValueShape =
  | { readonly is: 'text' | 'link' | 'flag' }
  | { readonly is: 'each'; readonly of: ValueShape }
  | { readonly is: 'fields'; readonly of: Fields };

/** A value that a template refers to, and the field that it comes from, if any. */
interface TemplateValue {
  readonly shape: ValueShape;
  /** The path of the field: `link`, or `items[].name` for a field of list items. */
  readonly path?: string | undefined;
  /** The one attribute that the value may fill, besides those for plain text. */
  readonly attribute?: string;
}

/** The names that are available at a position in a template. */
interface TemplateScope {
  readonly self: TemplateValue;
  readonly names: ReadonlyMap<string, TemplateValue>;
  readonly parent?: TemplateScope | undefined;
}

/** Creates the scope in which `this` is the given value, and its fields are available by name. */
export const createScope = (self: TemplateValue, parent?: TemplateScope): TemplateScope => ({
  self,
  parent,
  names: new Map(
    self.shape.is !== 'fields'
      ? []
      : Object.entries(self.shape.of).map(([name, field]) => [
          name,
          { shape: fieldShape(field), path: self.path === undefined ? name : `${self.path}.${name}` },
        ]),
  ),
});

/** Returns the value that stands for an item of a list. */
const listItemValue = ({ path }: TemplateValue, shape: ValueShape): TemplateValue => ({
  shape,
  path: path === undefined ? undefined : `${path}[]`,
});

/** Returns how a template may use a field of this type. */
function fieldShape(field: Field): ValueShape {
  switch (field.is) {
    case 'optional':
      return fieldShape(field.of);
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
export type ParsedPartials = ReadonlyMap<string, { readonly file: TemplateFile; readonly body: hbs.AST.Program }>;

/** A call of a partial in a template, with or without a block. */
type PartialCall = hbs.AST.PartialStatement | hbs.AST.PartialBlockStatement;

/** Attributes that contain plain text. Other attributes may load or execute their value. */
const plainTextAttributes: readonly string[] = ['alt', 'title', 'aria-label'];
/** The values that begin with `@`. Handlebars provides the last three within `{{#each}}`. */
const dataVariables = new Map<string, TemplateValue>([
  ['brand', { shape: { is: 'text' } }],
  ['language', { shape: { is: 'text' }, attribute: 'lang' }],
  ['direction', { shape: { is: 'text' }, attribute: 'dir' }],
  ...['english', 'first', 'last', 'index'].map((name): [string, TemplateValue] => [name, { shape: { is: 'flag' } }]),
]);

/** Checks the text or HTML template of a kind, with its partials. It collects the used fields and the problems. */
export class TemplateChecker {
  readonly problems: TemplateProblem[] = [];
  /** The line where each field is first used, by path. */
  readonly usedFields = new Map<string, number>();
  /** The template that is being checked, followed by the partials that it is currently inside. */
  private readonly fileStack: TemplateFile[] = [];
  /** The line of the outermost template that calls the current partial. */
  private partialCallLine = 1;
  /** Collects the template's HTML, to find the HTML context in which each value stands. */
  private html = new HtmlContextScanner();
  /** The values and partials that the current file outputs, by the index of their placeholder. */
  private outputs: { readonly value: TemplateValue | undefined; readonly line: number }[] = [];

  constructor(private readonly parts: ParsedPartials) {}

  /** Checks a whole template or partial in the given scope. */
  checkFile(file: TemplateFile, body: hbs.AST.Program, scope: TemplateScope): void {
    const { html, outputs } = this;
    this.html = new HtmlContextScanner();
    this.outputs = [];
    this.fileStack.push(file);
    this.checkProgram(body, scope);
    if (file.half === 'html') {
      this.html.findContexts().forEach((context, index) => this.checkHtmlContext(context, index));
    }
    this.fileStack.pop();
    this.html = html;
    this.outputs = outputs;
  }

  /** Checks the subject, which is a single header line, so that only single-line values are allowed. */
  checkSubject(file: TemplateFile, body: hbs.AST.Program, scope: TemplateScope): void {
    this.fileStack.push(file);
    for (const statement of body.body) {
      const value = isMustache(statement) ? this.checkMustache(statement, scope) : undefined;
      const fits = statement.type === 'ContentStatement' || (isMustache(statement) && value?.shape.is === 'text');
      if (!fits && (value || !isMustache(statement))) {
        this.report(1, 'the subject is a header and can contain only text and one-line {{fields}}');
      }
    }
    this.fileStack.pop();
  }

  /** Checks each statement of a template or of a block's body. */
  private checkProgram(program: hbs.AST.Program | undefined, scope: TemplateScope): void {
    if (!program) return;
    if (program.blockParams?.length) this.report(lineNumber(program), 'block parameters (`as |x|`) are not available');
    for (const statement of program.body) this.checkStatement(statement, scope);
  }

  /** Checks one statement of a template, according to its type. */
  private checkStatement(statement: hbs.AST.Statement, scope: TemplateScope): void {
    switch (statement.type) {
      case 'ContentStatement':
        // The type lacks `original`, the text before Handlebars strips whitespace.
        return this.html.appendText((statement as unknown as { readonly original: string }).original);
      case 'CommentStatement':
        return;
      case 'MustacheStatement':
        return this.checkOutput(
          this.checkMustache(statement as hbs.AST.MustacheStatement, scope),
          lineNumber(statement),
        );
      case 'BlockStatement':
        return this.checkBlock(statement as hbs.AST.BlockStatement, scope);
      case 'PartialStatement':
      case 'PartialBlockStatement':
        return this.checkPartialCall(statement as PartialCall, scope);
      default:
        return this.report(lineNumber(statement), 'decorators are not available');
    }
  }

  /** Checks a `{{…}}`, and returns the value that it outputs. */
  private checkMustache(statement: hbs.AST.MustacheStatement, scope: TemplateScope): TemplateValue | undefined {
    const line = lineNumber(statement);
    if (!statement.escaped) {
      this.report(line, 'a value is not escaped: write {{…}} instead of {{{…}}} or {{&…}}');
    }
    if (statement.params.length > 0 || statement.hash) {
      this.report(line, 'the only helpers are if, unless and each');
      return undefined;
    }
    return this.useValue(statement.path, scope);
  }

  /** Records that a value or a partial is output at the current position of the HTML. */
  private recordOutput(value: TemplateValue | undefined, line: number): void {
    this.outputs[this.html.appendValue()] = { value, line };
  }

  /** Records that a value is output, and reports one that can't be: a flag or a list. */
  private checkOutput(value: TemplateValue | undefined, line: number): void {
    this.recordOutput(value, line);
    if (value && value.shape.is !== 'text' && value.shape.is !== 'link') {
      this.report(
        line,
        `${describeValue(value)} is ${value.shape.is === 'flag' ? 'for {{#if}}' : 'a list, for {{#each}}'}`,
      );
    }
  }

  /** Checks an `{{#if}}`, `{{#unless}}` or `{{#each}}` block, with both of its branches. */
  private checkBlock(block: hbs.AST.BlockStatement, scope: TemplateScope): void {
    const helper = block.path.original;
    const line = lineNumber(block);
    const [argument, extraArgument] = block.params;
    if (!['if', 'unless', 'each'].includes(helper) || !argument || extraArgument || block.hash) {
      return this.report(line, 'the blocks are {{#if field}}, {{#unless field}} and {{#each field}}');
    }
    const value = this.useValue(argument, scope);
    this.html.markBlockStart();
    if (helper !== 'each') this.checkProgram(block.program, scope);
    else if (value?.shape.is === 'each') {
      this.checkProgram(block.program, createScope(listItemValue(value, value.shape.of), scope));
    } else if (value) this.report(line, `${describeValue(value)} is not a list, so {{#each}} cannot be used`);
    this.checkProgram(block.inverse, scope);
  }

  /** Checks a call of a partial: the partial itself, and the block that is passed to it. */
  private checkPartialCall(statement: PartialCall, scope: TemplateScope): void {
    const line = lineNumber(statement);
    const name = (statement.name as hbs.AST.PathExpression).original;
    this.recordOutput(undefined, line);
    if (name !== '@partial-block') this.checkPartialBody(name, line, this.createPartialScope(statement, scope));
    if (!('program' in statement)) return;
    const hidden = statement.hash?.pairs.find(({ key }) => scope.names.has(key));
    if (hidden) this.report(line, `${hidden.key} is also a field, which it would hide from the block: rename it`);
    this.checkProgram(statement.program, scope);
  }

  /** Checks the body of a partial, unless the partial is missing or recursive. */
  private checkPartialBody(name: string, line: number, scope: TemplateScope): void {
    const part = this.parts.get(name);
    if (!part) return this.report(line, `there is no part "${name}" for this format`);
    if (this.fileStack.includes(part.file)) return this.report(line, `part "${name}" contains itself`);
    const caller = this.partialCallLine;
    // Report fields used in a partial at the line that calls it.
    this.partialCallLine = this.fileStack.length === 1 ? line : this.partialCallLine;
    this.checkFile(part.file, part.body, scope);
    this.partialCallLine = caller;
  }

  /**
   * Returns the scope of a partial, which has only the arguments that it is passed. An argument counts as used only if
   * the partial uses it.
   */
  private createPartialScope({ params, hash }: PartialCall, scope: TemplateScope): TemplateScope {
    const [param] = params;
    const self = (param && this.findValue(param, scope)) ?? { shape: { is: 'fields', of: {} } };
    const names = (hash?.pairs ?? []).flatMap(({ key, value }): [string, TemplateValue][] => {
      const found = this.findValue(value, scope);
      return found ? [[key, found]] : [];
    });
    const inner = createScope(self);
    return { ...inner, names: new Map([...inner.names, ...names]) };
  }

  /** Looks up the value of an expression, and records its field as used. */
  private useValue(expression: hbs.AST.Expression, scope: TemplateScope): TemplateValue | undefined {
    const value = this.findValue(expression, scope);
    if (value) this.recordFieldUse(value, lineNumber(expression));
    return value;
  }

  /** Looks up the value of an expression. If there is none, it reports a problem and returns undefined. */
  private findValue(expression: hbs.AST.Expression, scope: TemplateScope): TemplateValue | undefined {
    if (expression.type === 'StringLiteral') return literalValue((expression as hbs.AST.StringLiteral).value);
    if (expression.type === 'NumberLiteral') return { shape: { is: 'text' } };
    if (expression.type === 'BooleanLiteral') return { shape: { is: 'flag' } };
    if (expression.type !== 'PathExpression') {
      this.report(lineNumber(expression), 'only fields, strings, numbers, true and false can be used');
      return undefined;
    }
    const { data, depth, parts, original } = expression as hbs.AST.PathExpression;
    if (data) {
      const rule = `${original} is not available; use @brand, @language, @direction, @english, @first, @last or @index`;
      return dataVariables.get(parts.join('.')) ?? this.reportUnknown(expression, rule);
    }
    let targetScope: TemplateScope | undefined = scope;
    for (let levelsUp = depth; levelsUp > 0; levelsUp -= 1) targetScope = targetScope?.parent;
    const [name] = parts;
    const value = name === undefined ? targetScope?.self : targetScope?.names.get(name);
    // Nested paths such as `a.b` are not supported.
    if (value && parts.length <= 1) return value;
    return this.reportUnknown(expression, `there is no field "${original}"${describeKnownFields(targetScope)}`);
  }

  /** Records the line in which a value's field is first used. */
  private recordFieldUse({ path }: TemplateValue, line: number): void {
    if (path === undefined || this.usedFields.has(path)) return;
    this.usedFields.set(path, this.fileStack.length > 1 ? this.partialCallLine : line);
  }

  /** Reports an expression that names no available value. */
  private reportUnknown(expression: hbs.AST.Expression, rule: string): undefined {
    this.report(lineNumber(expression), rule);
    return undefined;
  }

  /** Reports a value that is output in an HTML context where escaping doesn't protect it. */
  private checkHtmlContext(context: HtmlContext, index: number): void {
    const { value, line } = this.outputs[index]!;
    if (context.is === 'text') return;
    const text = value ? describeValue(value) : 'a part';
    if (context.is === 'nowhere') {
      return this.report(line, `${text} cannot be escaped here: use it only in text or in a quoted attribute`);
    }
    if (!value) return this.report(line, 'a part cannot be used in an attribute');
    if (context.name === value.attribute) return;
    if (plainTextAttributes.includes(context.name)) return;
    if (!isUrlAttribute(context)) {
      const allowed = `${plainTextAttributes.join(', ')}, href, background and the src of an image`;
      return this.report(line, `${text} cannot be used in ${context.name}, only in ${allowed}`);
    }
    const isLink = value.shape.is === 'link';
    if ((isLink && context.pieces.length === 1) || this.hasFixedTarget(context)) return;
    this.report(
      line,
      `${context.name} must contain only a link field, and ${text} is ${isLink ? 'not alone' : 'not a link'}. ` +
        'Other values can follow {{link}}/, https://host/, mailto:, tel: or cid:',
    );
  }

  /** Whether a URL begins with its scheme and host, so that the values after them can't change where it leads. */
  private hasFixedTarget({ pieces, certain }: AttributeContext): boolean {
    const [first, second] = pieces.slice(0, certain);
    if (typeof first === 'string') return /^(?:https?:\/\/[^\s/?#]+[/?#]|(?:mailto|tel|sms|cid):|#)/i.test(first);
    const beginsWithLink = first !== undefined && this.outputs[first]?.value?.shape.is === 'link';
    return beginsWithLink && /^[/?#]/.test(String(second));
  }

  /** Reports a problem in the current file, unless it is reported already. */
  private report(line: number, rule: string): void {
    const { path } = this.fileStack.at(-1)!;
    if (this.problems.some((other) => other.path === path && other.line === line && other.rule === rule)) return;
    this.problems.push({ path, line, rule });
  }
}

/** The context of a value inside a quoted HTML attribute. */
type AttributeContext = Extract<HtmlContext, { is: 'attribute' }>;

/**
 * Whether an attribute is the URL of a link or an image, also in Outlook's VML. Other tags would run or embed the
 * target of `src`.
 */
const isUrlAttribute = ({ tag, name }: AttributeContext): boolean =>
  name === 'href' || name === 'background' || (name === 'src' && /^(?:img|v:\w+)$/.test(tag));

/** Whether a Handlebars statement is an expression such as `{{name}}`. */
const isMustache = (statement: hbs.AST.Statement): statement is hbs.AST.MustacheStatement =>
  statement.type === 'MustacheStatement';

const lineNumber = ({ loc }: hbs.AST.Node): number => loc.start.line;

/** Names a value in an error message. */
const describeValue = ({ path }: TemplateValue): string => (path === undefined ? 'this value' : `"${path}"`);

/**
 * Returns the value for a string literal that is passed to a partial. It is fixed, so a URL is also allowed in a
 * `href`.
 */
const literalValue = (text: string): TemplateValue => ({ shape: { is: /^https?:\/\//.test(text) ? 'link' : 'text' } });

/** Returns the end of the error about an unknown field, which lists the fields that are in scope. */
const describeKnownFields = (scope: TemplateScope | undefined): string =>
  scope && scope.names.size > 0 ? `; known fields: ${[...scope.names.keys()].join(', ')}` : ' here';
