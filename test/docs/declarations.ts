// Reads declarations and their comments from the source, without type checks.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as ts from 'typescript';

const root = join(__dirname, '../..');

export function statementsOf(file: string): readonly ts.Statement[] {
  const text = readFileSync(join(root, file), 'utf8');
  return ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true).statements;
}

/** The doc comment of a declaration, on one line. */
export const commentOf = (node: ts.Node): string =>
  ts.getTextOfJSDocComment(ts.getJSDocCommentsAndTags(node)[0]!.comment)!.replaceAll(/\s+/g, ' ');

/** The paths of the source files of the package. */
export const sourceFiles: readonly string[] = ['libs', 'migrations'].flatMap((folder) =>
  readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .map((path) => join(folder, path)),
);
