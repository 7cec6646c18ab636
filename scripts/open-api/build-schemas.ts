// `npm run build:openapi`: writes the OpenAPI schemas of both JSON APIs from their types. The descriptions are the
// comments of the fields.
import { writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import * as ts from 'typescript';
import type { Schema } from '../../libs/pages/src';
import { SchemaWriter } from './schema-writer';

const root = join(__dirname, '../..');

/**
 * Each file exports the interface `Schemas`. It may also export `UuidFields`, `AlwaysPresentFields` and
 * `UndescribedFields`, each a tuple of `Pick`s.
 */
const apis = [
  { path: 'libs/admin/src/api/api-types.ts', hasNamedModels: true },
  // A named model could replace one of the application.
  { path: 'libs/webhooks/src/endpoints/api/response-types.ts', hasNamedModels: false },
];

const compilerOptions: ts.CompilerOptions = {
  strict: true,
  module: ts.ModuleKind.NodeNext,
  target: ts.ScriptTarget.ES2023,
  lib: ['lib.es2023.d.ts'],
  types: [],
};

/** Returns the text of each generated file, by its path in the repository. */
export function generateSchemaFiles(): Record<string, string> {
  const program = ts.createProgram(
    apis.map(({ path }) => join(root, path)),
    compilerOptions,
  );
  const files = apis.map(({ path, hasNamedModels }) => {
    const schemas = readSchemas(program.getTypeChecker(), program.getSourceFile(join(root, path))!, hasNamedModels);
    return [`${dirname(path)}/schemas.generated.ts`, printModule(path, schemas)];
  });
  return Object.fromEntries(files) as Record<string, string>;
}

function readSchemas(checker: ts.TypeChecker, file: ts.SourceFile, hasNamedModels: boolean): Map<string, Schema> {
  const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(file)!);
  const typeNamed = (name: string): ts.Type | undefined => {
    const symbol = exported.find((each) => each.name === name);
    return symbol && checker.getDeclaredTypeOfSymbol(symbol);
  };
  const pickedFields = (name: string): Set<ts.Declaration> => {
    const tuple = typeNamed(name) as ts.TypeReference | undefined;
    const fields = tuple ? checker.getTypeArguments(tuple).flatMap((pick) => pick.getProperties()) : [];
    return new Set(fields.flatMap(({ declarations = [] }) => declarations));
  };
  const notes = {
    uuid: pickedFields('UuidFields'),
    alwaysPresent: pickedFields('AlwaysPresentFields'),
    undescribed: pickedFields('UndescribedFields'),
  };
  const roots = typeNamed('Schemas')!
    .getProperties()
    .map((field) => ({ name: field.name, type: checker.getTypeOfSymbol(field) }));
  const modelNames = new Map(hasNamedModels ? roots.map(({ name, type }) => [type, name]) : []);
  const writer = new SchemaWriter(checker, notes, modelNames);
  return new Map(roots.map(({ name, type }) => [name, writer.describe(name, type)]));
}

function printModule(source: string, schemas: ReadonlyMap<string, Schema>): string {
  const pages = relative(dirname(source), 'libs/pages/src').replaceAll('\\', '/');
  return [
    `// Written by \`npm run build:openapi\` from ${source}. Don't edit it.`,
    `import type { Schema } from '${pages}';`,
    `import type { Schemas } from './${source.replace(/.*\/(.+)\.ts$/, '$1')}';`,
    '',
    'export const schemas: Readonly<Record<keyof Schemas, Schema>> = {',
    ...[...schemas].map(([name, schema]) => `  ${name}: ${printSchema(schema)},`),
    '};',
    '',
  ].join('\n');
}

/** Prints each field on its own line, so that a diff shows which one has changed. */
function printSchema({ properties, ...rest }: Schema): string {
  if (!properties) return JSON.stringify(rest);
  const fields = Object.entries(properties).map(([name, field]) => `    "${name}":${JSON.stringify(field)},\n`);
  return `${JSON.stringify(rest).slice(0, -1)},"properties":{\n${fields.join('')}  }}`;
}

if (require.main === module) {
  for (const [path, text] of Object.entries(generateSchemaFiles())) writeFileSync(join(root, path), text);
}
