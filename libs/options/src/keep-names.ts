/**
 * Gives classes the names under which they are exported, if a bundler has renamed them. Injection tokens and the `name`
 * of errors are made from these names. Each entry point calls it with its own exports.
 */
export function keepNames(exported: object): void {
  for (const [name, value] of Object.entries(exported) as [string, unknown][]) {
    // A class may be exported under a second name.
    if (typeof value !== 'function' || !/^[A-Z]/.test(name) || Object.hasOwn(exported, value.name)) continue;
    Object.defineProperty(value, 'name', { value: name });
  }
}
