/** Makes `instanceof` true also for the instances of the same class in another copy of this package. */
export function recognizeAcrossCopies(type: abstract new (...args: never[]) => object, name: string): void {
  const brand = Symbol.for(`nest-deliveries: ${name}`);
  Object.defineProperty(type.prototype, brand, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value: (value: unknown) => typeof value === 'object' && value !== null && brand in value,
  });
}

/** Matches the path of this code in any installed copy of the package. Releases up to 1.6.0 have no bundles. */
const thisFilePattern = /[\\/]build[\\/]libs[\\/]options[\\/]src[\\/](?:bundle|copies)\.js$/;

/**
 * Warns if another copy of this package is already loaded. The check can't wait for startup, because Nest stops before
 * any hook if a provider injects the other copy's class, and Nest's error suggests a missing import.
 */
export function warnOfOtherCopy(): void {
  // An application's bundle has no paths in its cache, or no cache.
  const files = Object.keys(require.cache ?? {}).filter((path) => thisFilePattern.test(path));
  const folders = files.map((path) => path.replace(thisFilePattern, ''));
  if (folders.length > 1) {
    process.emitWarning(
      `nest-deliveries is installed twice, in ${folders.join(' and in ')}. Events, handlers and schedules work with both copies, but ` +
        'their classes differ. Give all packages of the workspace the same versions of its peers, so that they share one copy. Or inject ' +
        'with @Inject(deliveriesToken(DeliveryRecorder)) instead of the class, and compare errors by their code.',
    );
  }
}
