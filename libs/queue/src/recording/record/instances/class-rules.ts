// Applies the decorators of `class-transformer`, with which an application hides fields from its API.
import { isDeepStrictEqual } from 'node:util';
import { loadTransformer, type Transformer } from './class-transformer';
import { appliesToOutput, findUndecidedField } from './hidden-fields';
import { hasToJson, isClassInstance, type Members, unwrapReference } from './reflection';

/** Throws the caller's error for an instance that breaks `rule`. */
type Refuse = (rule: string) => never;

/**
 * Returns what the application's API shows of an instance, or the instance itself if its class has neither decorators
 * nor a `toJSON`. The caller must do the same for the instances inside the result.
 */
export function applyClassRules(instance: object, refuse: Refuse): unknown {
  const transformer = loadTransformer();
  if (!transformer) return instance;
  if (hasToJson(instance)) return restrictJson(instance.toJSON(''), instance, transformer, refuse);
  return mayHaveRules(instance, transformer) ? shownMembers(instance, transformer, refuse) : instance;
}

/** Whether a getter has `@Exclude()`. */
export function isExcludedGetter({ constructor: type }: object, name: string): boolean {
  const exclusion = loadTransformer()?.metadata?.findExcludeMetadata(type, name);
  return exclusion !== undefined && appliesToOutput(exclusion.options);
}

/** Whether an instance's class has decorators. Without their metadata, any class may have some. */
function mayHaveRules(instance: object, transformer: Transformer): boolean {
  const { metadata } = transformer;
  const type = instance.constructor;
  return (
    !metadata ||
    metadata.getStrategy(type) === 'excludeAll' ||
    metadata.getExcludedMetadatas(type).length > 0 ||
    metadata.getExposedMetadatas(type).length > 0 ||
    Object.keys(instance).some((key) => mayBeConverted(instance, key, transformer))
  );
}

/** Whether a property has `@Transform()` or `@Type()`. Without the metadata, any property may have them. */
function mayBeConverted({ constructor: type }: object, key: string, { api, metadata }: Transformer): boolean {
  return (
    !metadata ||
    metadata.findTransformMetadatas(type, key, api.TransformationType.CLASS_TO_PLAIN).length > 0 ||
    metadata.findTypeMetadata(type, key) !== undefined
  );
}

const toPlain = (value: object, { api }: Transformer): Members =>
  api.instanceToPlain(value, { enableCircularCheck: true });

/**
 * Returns the members that `instanceToPlain` gives. That function ignores `toJSON`, and so takes a `Decimal` apart.
 * Values that no decorator converts therefore stay as they are.
 */
function shownMembers(instance: object, transformer: Transformer, refuse: Refuse): Members {
  const type = instance.constructor;
  const undecided = transformer.metadata && findUndecidedField(type, instance, transformer.metadata);
  if (undecided !== undefined) {
    refuse(
      `must not have an instance of ${type.name}, which exposes some fields but has no rule for "${undecided}". ` +
        'Put @Exclude() on the class to hide such fields, or @Expose() to send them',
    );
  }
  const members = Object.entries(toPlain(instance, transformer)).map(([name, plain]) => {
    const key = transformer.metadata?.findExposeMetadataByCustomName(type, name)?.propertyName ?? name;
    if (typeof plain !== 'object' || plain === null) return [name, plain];
    const original = (instance as Members)[key];
    const isConverted = typeof original === 'function' || mayBeConverted(instance, key, transformer);
    return [name, isConverted ? restoreToJson(plain, original, transformer) : original];
  });
  return Object.fromEntries(members) as Members;
}

/** Puts the values with a `toJSON` back into a converted value, where `instanceToPlain` has only taken them apart. */
function restoreToJson(plain: unknown, original: unknown, transformer: Transformer): unknown {
  if (typeof original !== 'object' || original === null) return plain;
  const restoreMember = (member: unknown, key: string | number): unknown =>
    restoreToJson(member, (original as Members)[key], transformer);
  if (Array.isArray(plain)) return plain.map(restoreMember);
  if (Object.prototype.toString.call(plain) !== '[object Object]') return plain;
  if (hasToJson(original) && isDeepStrictEqual(plain, toPlain(original, transformer))) return original;
  return Object.fromEntries(Object.entries(plain as Members).map(([key, member]) => [key, restoreMember(member, key)]));
}

/**
 * Applies the decorators of `source` to what a `toJSON` has made of it, because either may hide a secret. It does so at
 * every depth, since that method may have copied nested entities into plain objects. A value that `toJSON` has changed
 * stays, since that method may have applied the decorators itself.
 */
function restrictJson(json: unknown, source: unknown, transformer: Transformer, refuse: Refuse): unknown {
  if (json === source || typeof source !== 'object' || source === null) return json;
  const original = unwrapReference(source) as Members;
  if (Array.isArray(json)) {
    return json.map((element, index) => restrictJson(element, original[index], transformer, refuse));
  }
  if (Object.prototype.toString.call(json) !== '[object Object]' || isClassInstance(json)) return json;
  const hasRules = isClassInstance(original) && mayHaveRules(original, transformer);
  const shown = hasRules ? shownMembers(original, transformer, refuse) : undefined;
  const members = Object.entries(json as Members).flatMap(([key, value]) => {
    if (!Object.hasOwn(original, key)) return [[key, value]];
    if (!shown) return [[key, restrictJson(value, original[key], transformer, refuse)]];
    const name = transformer.metadata?.findExposeMetadata(original.constructor, key)?.options.name ?? key;
    if (!Object.hasOwn(shown, name)) return [];
    return [[key, value === original[key] ? shown[name] : restrictJson(value, original[key], transformer, refuse)]];
  });
  return Object.fromEntries(members) as Members;
}
