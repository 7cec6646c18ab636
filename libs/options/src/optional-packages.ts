// This file decides why an optional package didn't load. Each `require` stays in the code that needs the package,
// directly inside a `try`: bundlers accept a missing package only there, and a list of all packages here would put them
// into bundles that never use them.
//
// Warnings about packages go through `process.emitWarning`, because some come before Nest has a logger.

/**
 * Handles the failed `require` of a package that the module can do without. It warns if the package is installed, but
 * one of its dependencies is missing.
 *
 * @throws the error, unless it says that a package is missing
 */
export function continueWithoutPackage(name: string, error: unknown): undefined {
  const missing = findMissingPackage(error) ?? name;
  if (missing !== name) {
    process.emitWarning(
      `nest-deliveries runs without ${name}, because its dependency ${missing} is missing. Run "npm install ${missing}".`,
    );
  }
  return undefined;
}

/**
 * Turns the failed `require` of packages that a feature needs into advice for the user.
 *
 * @param packages as arguments of `npm install`
 * @returns what to install, as a sentence without its full stop
 * @throws the error, unless it says that a package is missing
 */
export function installAdvice(packages: string, error: unknown): string {
  const missing = findMissingPackage(error);
  const names = packages.split(' ').map((argument) => argument.replace(/@latest$/, ''));
  return missing === undefined || names.includes(missing)
    ? `Run "npm install ${packages}"`
    : `Run "npm install ${missing}", which ${names.join(' or ')} needs`;
}

/** The fields that we read from the error of a failed `require`. */
interface LoadError {
  readonly code?: unknown;
  readonly message?: unknown;
  /** Details that only Yarn Plug'n'Play adds. */
  readonly data?: { readonly dependencyName?: string };
}

/**
 * Returns the name of the package that a failed `require` couldn't find, or undefined if the error doesn't name it. The
 * error's code alone decides whether a package is missing, because Node, Yarn, Jest and the bundlers word their
 * messages differently.
 *
 * @throws the error, unless it says that a package is missing
 */
function findMissingPackage(error: unknown): string | undefined {
  const { code, message, data } = Object(error) as LoadError;
  if (code !== 'MODULE_NOT_FOUND' && code !== 'ERR_MODULE_NOT_FOUND') {
    throw error;
  }
  return data?.dependencyName ?? /^Cannot find \w+ '((?:@[\w.-]+\/)?\w[\w.-]*)[/']/.exec(String(message))?.[1];
}
