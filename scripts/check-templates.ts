// Checks the templates during the build, so that mistakes fail the build instead of the start. Arguments: the templates
// folder, and the module that exports `messageKinds`. On mistakes, prints a line for each, with file and line number,
// and exits with code 1.
import { checkTemplateFolder, type EmailKind } from 'nest-deliveries/email';
import { resolve } from 'node:path';

const [folder, kindsModule] = process.argv.slice(2) as [string, string];

async function main(): Promise<number> {
  const { messageKinds } = (await import(resolve(kindsModule))) as { messageKinds: readonly EmailKind[] };
  const problems = checkTemplateFolder(resolve(folder), messageKinds);
  for (const problem of problems) console.error(problem);
  return problems.length === 0 ? 0 : 1;
}

void main().then(
  (code) => (process.exitCode = code),
  (error: Error) => {
    console.error(error.message);
    process.exitCode = 1;
  },
);
