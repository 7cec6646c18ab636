/** Whether `JSON.stringify` would write what a value's `toJSON` returns. */
export const hasToJson = (value: object): value is { toJSON(key: string): unknown } =>
  typeof (value as { toJSON?: unknown }).toJSON === 'function';

/** Whether an object is neither plain nor built in, like an array or a `Map`. Objects with a `toJSON` count too. */
export function isClassInstance(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  // A comparison with `Object.prototype` would fail under Jest, where each test file has its own.
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return false;
  return hasToJson(value) || Object.prototype.toString.call(value) === '[object Object]';
}

/** Returns the names of the getters that an instance has from its class and that class's bases. */
export function getterNamesOf(instance: object): string[] {
  const names: string[] = [];
  const overridden = new Set(Object.getOwnPropertyNames(instance));
  let prototype = Object.getPrototypeOf(instance) as object;
  while (Object.getPrototypeOf(prototype) !== null) {
    for (const [name, accessors] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
      // TypeORM adds a getter and a setter for each lazy relation, and reading it would run a query. A getter that the
      // class declares is named after its property.
      const isInstalled = accessors.set !== undefined && accessors.get?.name !== `get ${name}`;
      if (accessors.get !== undefined && !isInstalled && !overridden.has(name)) names.push(name);
      overridden.add(name);
    }
    prototype = Object.getPrototypeOf(prototype) as object;
  }
  return names;
}
