import { existsSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { inspect } from 'node:util';
import * as ts from 'typescript';
import type { Shape } from '../../libs/options/src';

/** An options table of the docs, and the declaration that it comes from. */
export interface DocumentedOptions {
  /** The table is between the comments `<!-- marker:begin -->` and `<!-- marker:end -->`. */
  readonly marker: string;
  readonly file: string;
  /** The exported object of rules. */
  readonly name: string;
  /** Options in the same file that the table of the module already describes. */
  readonly inherited?: string;
}

export const documentedOptions: readonly DocumentedOptions[] = [
  {
    marker: 'options',
    file: 'libs/deliveries/src/deliveries.options.ts',
    name: 'deliveriesOptions',
  },
  {
    marker: 'admin-options',
    file: 'libs/admin/src/admin-options.ts',
    name: 'adminOptions',
  },
  {
    marker: 'channel-settings',
    file: 'libs/queue/src/core/options/channel-settings.ts',
    name: 'settingsOfChannel',
    inherited: 'commonSettings',
  },
  {
    marker: 'email-options',
    file: 'libs/email/src/email.options.ts',
    name: 'emailOptions',
  },
  {
    marker: 'webhooks-options',
    file: 'libs/webhooks/src/webhooks.options.ts',
    name: 'webhooksOptions',
  },
  {
    marker: 'webhook-portal-options',
    file: 'libs/webhook-portal/src/webhook-portal.options.ts',
    name: 'webhookPortalOptions',
  },
  {
    marker: 'outbound-http-options',
    file: 'libs/outbound-http/src/options.ts',
    name: 'outboundHttpOptions',
  },
  {
    marker: 'logout-options',
    file: 'libs/backchannel-logout/src/backchannel-logout.options.ts',
    name: 'backchannelLogoutOptions',
  },
  {
    marker: 'rabbitmq-options',
    file: 'libs/brokers/src/rabbitmq/rabbitmq.ts',
    name: 'rabbitMqOptions',
  },
  {
    marker: 'jetstream-options',
    file: 'libs/brokers/src/jetstream/jetstream.ts',
    name: 'jetStreamOptions',
  },
];

const root = resolve(__dirname, '../..');

/** The files that declare options and their rules, and the indexes that export them. */
const declaresOptions = /libs\/options\/|(options|settings|index)\.ts$/;

/** Reads comments only, so packages, the types of JavaScript itself and the rest of the libraries are not loaded. */
function parse(files: string[]): ts.Program {
  const options: ts.CompilerOptions = {
    noLib: true,
    types: [],
    moduleResolution: ts.ModuleResolutionKind.Bundler,
    declaration: true,
    emitDeclarationOnly: true,
  };
  const host = ts.createCompilerHost(options);
  host.resolveModuleNameLiterals = (names, from) =>
    names.map(({ text }) => {
      const path = resolve(dirname(from), text);
      const file = [`${path}.ts`, `${path}/index.ts`].find((each) => declaresOptions.test(each) && existsSync(each));
      return { resolvedModule: file ? { resolvedFileName: file, extension: ts.Extension.Ts } : undefined };
    });
  return ts.createProgram(files, options, host);
}

const program = parse(documentedOptions.map(({ file }) => join(root, file)));

/** The rows of a table: name, default, and the comment. A last sentence "Default: …" goes into the second column. */
export function optionRows({ file, name, inherited }: DocumentedOptions): string[][] {
  const checker = program.getTypeChecker();
  const path = join(root, file);
  const declared = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(path)!)!);
  const options = checker.getTypeOfSymbol(declared.find((each) => each.name === name)!).getProperties();
  const exported = require(path) as Readonly<Record<string, Shape>>;
  const own = Object.entries(exported[name]!).filter(([option]) => !(inherited && option in exported[inherited]!));
  return own.map(([option, { byDefault, isRequired }]) => {
    const symbol = options.find((each) => each.name === option)!;
    const comment = ts.displayPartsToString(symbol.getDocumentationComment(checker)).replaceAll(/\s+/g, ' ');
    const [text, stated] = comment.split(/ ?Default: /).map((part) => part.replace(/\.$/, ''));
    const value = inspect(byDefault, { breakLength: Infinity }).replace(/^\[ (.*) \]$/, '[$1]');
    if (stated !== undefined && byDefault !== undefined && !stated.includes(value)) {
      throw new Error(`${file}: the comment of ${option} states another default than ${value}.`);
    }

    const otherwise = isRequired ? 'required' : byDefault === undefined ? 'none' : `\`${value}\``;
    return [`\`${option}\``, stated ?? otherwise, text!];
  });
}

/** The options without a comment in the declaration file of the package. */
export function uncommented({ file, name }: DocumentedOptions): string[] {
  let declarations = '';
  program.emit(program.getSourceFile(join(root, file)), (_, text) => (declarations = text), undefined, true);
  const names = Object.keys((require(join(root, file)) as Readonly<Record<string, Shape>>)[name]!);
  return names.filter((option) => new RegExp(`(?<!\\*/)\\n {4}${option}: (Rule<|any;)`).test(declarations));
}
