// Stored JSON has lost its class, so no serializer can hide one of its fields later, as when a handler publishes it.
// Dropping the field would give the reader `undefined` in silence. So an instance whose class hides one is refused.
import { isDeepStrictEqual, types } from 'node:util';
import type { MetadataStorage } from 'class-transformer/types/MetadataStorage';
import { excerpt } from '../../../../../options/src';
import { loadTransformer, type Transformer } from './class-transformer';
import { classOfInstance, hasToJson, isClassInstance, isField, type Members, unwrapReference } from './reflection';

/** Throws the caller's error for the value at `path`, which breaks `rule`. */
type Refuse = (path: string, rule: string) => never;

/** Refuses an instance whose class hides a field with the decorators of `class-transformer`. */
export function refuseHiddenFields(instance: object, path: string, refuse: Refuse): void {
  const transformer = loadTransformer();
  const type = classOfInstance(instance);
  if (!transformer || !type) return;
  const hidden = transformer.metadata
    ? describeHiddenField(type, instance, transformer.metadata)
    : describeDroppedField(instance, transformer);
  if (hidden === undefined) return;
  refuse(
    path,
    `must not be an instance of ${type.name}, which hides ${hidden} from your API. Stored JSON loses that rule. ` +
      'Pass a plain object with the fields that you need, or an id',
  );
}

/** Returns what to store for an instance, and refuses it or the instances that its `toJSON` copies if they hide a field. */
export function storableInstance(instance: object, path: string, refuse: Refuse): unknown {
  if (types.isDate(instance) || ArrayBuffer.isView(instance)) return instance;
  if (!hasToJson(instance)) {
    refuseHiddenFields(instance, path, refuse);
    return instance;
  }
  const json = instance.toJSON('');
  const visited = new Set<unknown>();
  const visit = (copy: unknown, source: unknown, at: string): void => {
    if (typeof source !== 'object' || source === null) return;
    const original = unwrapReference(source);
    if (isClassInstance(original)) refuseHiddenFields(original, at, refuse);
    if (typeof copy !== 'object' || copy === null || copy === source || visited.has(copy)) return;
    visited.add(copy);
    for (const [key, member] of Object.entries(copy)) {
      const memberPath = Array.isArray(copy) ? `${at}[${key}]` : `${at}.${excerpt(key)}`;
      if (Object.hasOwn(original, key)) visit(member, (original as Members)[key], memberPath);
    }
  };
  visit(json, instance, path);
  return json;
}

/**
 * Returns a field without a rule, if its class has a bare `@Expose()` on another one. A serializer with `strategy:
 * 'excludeAll'` hides that field, and any other shows it.
 */
export function findUndecidedField(type: Function, value: object, metadata: MetadataStorage): string | undefined {
  const hasBareExpose = metadata.getExposedMetadatas(type).some(({ propertyName, options }) => {
    const { name, groups, since, until } = options;
    const isBare = (name ?? groups ?? since ?? until) === undefined && appliesToOutput(options);
    return isBare && isField(type, propertyName!);
  });
  return hasBareExpose && metadata.getStrategy(type) === 'none'
    ? findFieldWithoutRule(type, value, metadata)
    : undefined;
}

/** Whether a decorator with these options applies when an instance is serialized. */
export const appliesToOutput = (options: { toClassOnly?: boolean; toPlainOnly?: boolean }): boolean =>
  !options.toClassOnly || options.toPlainOnly === true;

const findFieldWithoutRule = (type: Function, value: object, metadata: MetadataStorage): string | undefined =>
  Object.keys(value).find((key) => !metadata.findExposeMetadata(type, key) && !metadata.findExcludeMetadata(type, key));

/** Names what a class hides, for an error message. It reads the decorators, so a field counts without a value too. */
function describeHiddenField(type: Function, value: object, metadata: MetadataStorage): string | undefined {
  const field = findHiddenField(type, value, metadata);
  if (field !== undefined) return JSON.stringify(excerpt(field));
  return metadata.getStrategy(type) === 'excludeAll' ? 'all fields without @Expose()' : undefined;
}

/** Returns the path of a field that a serializer hides if it takes `value` for an instance of `type`. */
function findHiddenField(type: Function, value: object, metadata: MetadataStorage): string | undefined {
  const excluded = metadata.getExcludedMetadatas(type).filter(({ options }) => appliesToOutput(options));
  const onlyForGroups = metadata.getExposedMetadatas(type).filter(({ options }) => options.groups?.length);
  const declared = [...excluded, ...onlyForGroups].find(({ propertyName }) => isField(type, propertyName!));
  if (declared) return declared.propertyName;
  const unexposed =
    metadata.getStrategy(type) === 'excludeAll'
      ? findFieldWithoutRule(type, value, metadata)
      : findUndecidedField(type, value, metadata);
  return unexposed ?? findHiddenFieldUnderType(type, value, metadata);
}

/** Looks for a hidden field in the plain objects to which `@Type()` gives a class. Instances are checked on their own. */
function findHiddenFieldUnderType(type: Function, value: object, metadata: MetadataStorage): string | undefined {
  for (const [property, member] of Object.entries(value)) {
    const typeFunction = metadata.findTypeMetadata(type, property)?.typeFunction;
    const memberType = typeFunction?.({ newObject: {}, object: value as Members, property });
    if (typeof memberType !== 'function') continue;
    for (const item of [member as unknown].flat()) {
      const isPlain = typeof item === 'object' && item !== null && !isClassInstance(item);
      const field = isPlain ? findHiddenField(memberType, item, metadata) : undefined;
      if (field !== undefined) return `${property}.${field}`;
    }
  }
  return undefined;
}

/**
 * Names a field that `instanceToPlain` neither keeps nor renames. Without the decorators' metadata, only that shows. It
 * asks about a stand-in with a marker in each field, because `instanceToPlain` calls the functions inside real values.
 */
function describeDroppedField(instance: object, { api }: Transformer): string | undefined {
  const findDropped = (value: object): string | undefined => {
    const plain = api.instanceToPlain(value, { enableCircularCheck: true });
    const isRenamed = (member: unknown): boolean => Object.values(plain).some((one) => isDeepStrictEqual(one, member));
    const dropped = Object.entries(value).find(([key, member]) => !(key in plain) && !isRenamed(member));
    return dropped && JSON.stringify(excerpt(dropped[0]));
  };
  // A `Decimal` has its class in a field, which would replace that of the stand-in.
  const keys = Object.keys(instance).filter((key) => key !== 'constructor');
  const standIn = Object.fromEntries(keys.map((key) => [key, `field ${key}`]));
  try {
    return findDropped(Object.setPrototypeOf(standIn, Object.getPrototypeOf(instance)));
  } catch {
    // A `@Transform()` or an exposed getter needs the real values.
    return findDropped(instance);
  }
}
