/** An OpenAPI 3.0 schema. */
export type Schema = Readonly<Record<string, unknown>> & { readonly whenPresent?: never };

/** A field that a response may lack, because JSON leaves out what is `undefined`. */
interface OptionalField {
  readonly whenPresent: Schema;
}

/** A schema for each field of a type. Exactly the fields that can be `undefined` must be `optional`. */
export type FieldsOf<T> = { readonly [Name in keyof Required<T>]: undefined extends T[Name] ? OptionalField : Schema };

export const optional = (schema: Schema): OptionalField => ({ whenPresent: schema });

export const orNull = (schema: Schema): Schema => ({ ...schema, nullable: true });

export const listOf = (items: Schema): Schema => ({ type: 'array', items });

/** Describes a union of strings. The choices are keys, so that the compiler reports a missing one. */
export const choiceOf = <Choice extends string>(choices: Record<Choice, true>): Schema => ({
  type: 'string',
  enum: Object.keys(choices),
});

export function objectOf<T>(fields: FieldsOf<T>): Schema {
  const entries = Object.entries<Schema | OptionalField>(fields);
  const properties = Object.fromEntries(entries.map(([name, field]) => [name, field.whenPresent ?? field]));
  const required = entries.filter(([, field]) => !field.whenPresent).map(([name]) => name);
  // OpenAPI 3.0 forbids an empty list.
  return { type: 'object', properties, ...(required.length > 0 && { required }) };
}
