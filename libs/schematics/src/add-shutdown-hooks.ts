import { type Context, editFile, readText, type Tree } from './project';

/** Adds `enableShutdownHooks` to the entry file, or says what to add. Without it, every restart acts like a crash. */
export function addShutdownHooks(tree: Tree, { logger }: Context, entry: string): void {
  const main = readText(tree, entry);
  if (enablesShutdownHooks(main)) return;
  if (/\bprocess\s*\.on(ce)?\(/.test(blankCommentsAndStrings(main)) && main.includes('SIGTERM')) {
    logger.warn(`${entry} handles SIGTERM. Check that it awaits app.close(), so that running handlers can finish.`);
  } else if (editFile(tree, entry, insertShutdownHooks)) {
    logger.info(
      `Enabled shutdown hooks in ${entry}, so that running handlers can finish before a restart. Other entry points that run handlers need them too.`,
    );
  } else {
    logger.warn(
      'Add app.enableShutdownHooks() where you create the application. Otherwise, every restart interrupts running handlers.',
    );
  }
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
