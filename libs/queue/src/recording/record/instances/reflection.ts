import { isObject } from '../../../../../options/src';

export type Members = Record<string, unknown>;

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

/** Returns the class of an instance. Its own `constructor` may be a field that a user has sent. */
export function classOfInstance(instance: object): Function | undefined {
  const type: unknown = (Object.getPrototypeOf(instance) as object).constructor;
  return typeof type === 'function' && type.prototype ? type : undefined;
}

/**
 * Whether a member of a class is a field, and not a getter or a method. ORMs install accessors for fields, but only a
 * getter that the class declares is named after its property.
 */
export function isField(type: Function, name: string): boolean {
  for (let prototype = type.prototype as object | null; prototype; prototype = Object.getPrototypeOf(prototype)) {
    const member = Object.getOwnPropertyDescriptor(prototype, name);
    if (member) return typeof member.value !== 'function' && member.get?.name !== `get ${name}`;
  }
  return true;
}

/** Returns the entity inside a `Ref` of MikroORM, whose `toJSON` is that of its entity. */
export function unwrapReference(value: object): object {
  const { entity, getEntity } = value as { entity?: unknown; getEntity?: unknown };
  return typeof getEntity === 'function' && isObject(entity) ? entity : value;
}
