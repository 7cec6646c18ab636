import { join } from 'node:path';
import ts from 'typescript';
import { packPackage } from '../consumer/support/tarball';

const root = join(__dirname, '../../..');
const file = join(root, 'test/package/types/application.ts');
const source = `
import type { DeliveryRecorder } from 'nest-deliveries';
import type { PoolClient } from 'pg';
declare const recorder: DeliveryRecorder;
void recorder.transaction(async (tx) => tx.query('SELECT 1'));
void recorder.transaction(async (tx: PoolClient) => tx.query('SELECT 1'));`;

/** Both programs share the files that they parse. */
const parsedFiles = new Map<string, ts.SourceFile | undefined>();

/** For each call in the source, whether editors and linters report it as deprecated. */
function deprecatedCalls(build: string, hasTypeOrm: boolean): boolean[] {
  const { config } = ts.readConfigFile(join(root, 'tsconfig.json'), (path) => ts.sys.readFile(path));
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, root);
  options.paths = { 'nest-deliveries': [join(build, 'libs/queue/src/recording/record/delivery-recorder.d.ts')] };
  const host = ts.createCompilerHost(options);
  host.fileExists = (path) => (hasTypeOrm || !path.includes('/node_modules/typeorm/')) && ts.sys.fileExists(path);
  host.readFile = (path) => (path === file ? source : ts.sys.readFile(path));
  const parse = host.getSourceFile.bind(host);
  host.getSourceFile = (path, version) => {
    if (!parsedFiles.has(path)) parsedFiles.set(path, parse(path, version));
    return parsedFiles.get(path);
  };
  const program = ts.createProgram([file], { ...options, types: [], noLib: false }, host);
  const application = program.getSourceFile(file)!;
  expect(program.getSemanticDiagnostics(application).map(({ messageText }) => messageText)).toEqual([]);
  return application.statements.filter(ts.isExpressionStatement).map(({ expression }) => {
    const call = (expression as ts.VoidExpression).expression as ts.CallExpression;
    return ts.getJSDocDeprecatedTag(program.getTypeChecker().getResolvedSignature(call)!.declaration!) !== undefined;
  });
}

it('marks a transaction whose tx is any because TypeORM is missing, and still compiles it', async () => {
  const build = join((await packPackage()).source, 'build');
  expect(deprecatedCalls(build, false)).toEqual([true, false]);
  expect(deprecatedCalls(build, true)).toEqual([false, false]);
});
