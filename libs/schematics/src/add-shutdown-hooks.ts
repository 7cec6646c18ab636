import { type Context, editFile, findSource, findSources, readText, type Tree } from './project';

/** Adds `enableShutdownHooks` to the entry file, or says what to add. Without it, every restart acts like a crash. */
export function addShutdownHooks(tree: Tree, { logger }: Context, sourceRoot: string, entry: string): void {
  const main = readText(tree, entry);
  // Another file that creates an application is the entry of another process.
  const findInThisProcess = (does: (text: string) => boolean): string | undefined =>
    findSource(tree, sourceRoot, (text) => (text === main || !text.includes('NestFactory.create')) && does(text));
  if (findInThisProcess(enablesShutdownHooks) !== undefined) return;

  const listener = findInThisProcess(
    (text) => /\bprocess\s*\.on(ce)?\(/.test(blankCommentsAndStrings(text)) && text.includes('SIGTERM'),
  );
  if (listener !== undefined) {
    logger.warn(`${listener} handles SIGTERM. Check that it awaits app.close(), so that running handlers can finish.`);
  } else if (tree.exists(entry) && editFile(tree, entry, insertShutdownHooks)) {
    logger.info(`Enabled shutdown hooks in ${entry}, so that running handlers can finish before a restart.`);
  } else {
    logger.warn(
      'Add app.enableShutdownHooks() where you create the application. Otherwise, every restart interrupts running handlers.',
    );
  }
}

/**
 * Warns about other files that create an application without shutdown hooks. They aren't edited, because some are
 * scripts that run no handlers.
 */
export function warnOfOtherEntries(tree: Tree, { logger }: Context, sourceRoot: string, entry: string): void {
  const main = readText(tree, entry);
  const lacksHooks = (text: string): boolean =>
    /\bNestFactory\s*\.create/.test(blankCommentsAndStrings(text)) && !enablesShutdownHooks(text);
  const others = findSources(
    tree,
    sourceRoot,
    (text) => text !== main && lacksHooks(text) && mayRunHandlers(tree, sourceRoot, text),
  );
  if (others.length > 0) {
    logger.warn(`Every entry point that runs handlers needs app.enableShutdownHooks(). Check ${others.join(', ')}.`);
  }
}

/** Whether a module that an entry file names leads to `DeliveriesModule`. A seed script's own module often doesn't. */
function mayRunHandlers(tree: Tree, sourceRoot: string, entryText: string): boolean {
  const [, root] =
    /\bNestFactory\s*\.create\w*\s*(?:<[^(]*>)?\(\s*(\w+)/.exec(blankCommentsAndStrings(entryText)) ?? [];
  const findModule = (name: string): string | undefined =>
    findSource(tree, sourceRoot, (text) => new RegExp(`\\bclass\\s+${name}\\b`).test(text));
  if (root === undefined || findModule(root) === undefined) return true;
  const modules = new Set([root]);
  for (const name of modules) {
    const path = findModule(name);
    const code = path === undefined ? '' : blankCommentsAndStrings(readText(tree, path));
    for (const [imported] of code.matchAll(/\b\w+Module\b/g)) modules.add(imported);
  }
  return modules.has('DeliveriesModule');
}

/**
 * Whether a source file calls Nest's `enableShutdownHooks`. A call with `app` as its argument doesn't count: a common
 * recipe for Prisma has a method of this name, which handles no signal.
 */
const enablesShutdownHooks = (text: string): boolean =>
  /\.enableShutdownHooks\s*\((?!\s*app\s*\))/.test(blankCommentsAndStrings(text));

/**
 * Replaces the comments and strings in source text with spaces, so that searches find only code, at its original
 * position.
 */
const blankCommentsAndStrings = (text: string): string =>
  text.replaceAll(/\/\/.*|\/\*[^]*?\*\/|(['"])(?:\\.|(?!\1)[^\\\n])*\1|`(?:\\[^]|[^\\`])*`/g, (found) =>
    ' '.repeat(found.length),
  );

/**
 * Inserts a call of `enableShutdownHooks()` after the statement that creates the application.
 *
 * @returns the changed source text, or undefined unless exactly one statement creates an application and assigns it to
 *   a variable
 */
function insertShutdownHooks(text: string): string | undefined {
  const code = blankCommentsAndStrings(text);
  const [creation, another] = code.matchAll(
    /^([ \t]*)(?:const|let)\s+(\w+)[^=;\n]*=\s*await\s+NestFactory\s*\.create\w*\s*(?:<[^(]*>)?\(/gm,
  );
  if (!creation || another) return undefined;
  const [start, indent, app] = creation;
  let end = creation.index + start.length;
  // Find the parenthesis that closes the call.
  for (let depth = 1; depth > 0 && end < code.length; end += 1) {
    if (code[end] === '(') depth += 1;
    else if (code[end] === ')') depth -= 1;
  }
  const [lineEnd, semicolon] = /^(;?)[ \t]*\n(?!\s*\.)/.exec(code.slice(end)) ?? [];
  if (!lineEnd) return undefined;
  end += lineEnd.length;
  return `${text.slice(0, end)}${indent}${app}.enableShutdownHooks()${semicolon}\n${text.slice(end)}`;
}
