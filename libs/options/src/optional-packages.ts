// The one place that decides why an optional package didn't load. Each `require` stays with its user, directly inside a
// `try`: bundlers accept a missing package only there, and a list of all packages here would put them into bundles that
// never use them.

/**
 * Call it in the `catch` of a package that the module can do without. It warns if the package is installed, but
 * incomplete.
 *
 * @throws the error, unless it says that a package is missing
 */
export function continueWithout(name: string, error: unknown): undefined {
  const missing = missingPackageOf(error) ?? name;
  if (missing !== name) {
    process.emitWarning(
      `nest-deliveries runs without ${name}, because its dependency ${missing} is missing. Run "npm install ${missing}".`,
    );
  }
  return undefined;
}

/**
 * Call it in the `catch` of packages that a feature needs.
 *
 * @param packages as arguments of `npm install`
 * @returns what to install, as a sentence without its full stop
 * @throws the error, unless it says that a package is missing
 */
export function installAdvice(packages: string, error: unknown): string {
  const missing = missingPackageOf(error);
  const names = packages.split(' ').map((each) => each.replace(/@latest$/, ''));
  return missing === undefined || names.includes(missing)
    ? `Run "npm install ${packages}"`
    : `Run "npm install ${missing}", which ${names.join(' or ')} needs`;
}

interface LoadError {
  readonly code?: unknown;
  readonly message?: unknown;
  /** Only under Yarn Plug'n'Play. */
  readonly data?: { readonly dependencyName?: string };
}

/**
 * Only the code decides whether a package is missing, because Node, Yarn, Jest and the bundlers word their messages
 * differently.
 *
 * @returns undefined if the error doesn't name the package
 */
function missingPackageOf(error: unknown): string | undefined {
  const { code, message, data } = Object(error) as LoadError;
  if (code !== 'MODULE_NOT_FOUND' && code !== 'ERR_MODULE_NOT_FOUND') {
    throw error;
  }
  return data?.dependencyName ?? /^Cannot find \w+ '((?:@[\w.-]+\/)?\w[\w.-]*)[/']/.exec(String(message))?.[1];
}
