// The builders with which both JSON APIs describe their bodies in OpenAPI.
import type { Type } from '@nestjs/common';
import { ApiProperty } from './open-api';

/** An OpenAPI 3.0 schema. */
export type Schema = Readonly<Record<string, unknown>> & { readonly whenPresent?: never };

/** A field whose type allows `undefined`, which JSON leaves out. */
interface OptionalField {
  readonly whenPresent: Schema;
  readonly isAlwaysPresent?: true;
}

type Fields = Readonly<Record<string, Schema | OptionalField>>;

/**
 * A schema for each field of a type. Exactly the fields that can be `undefined` must be `optional` or `always`. Without
 * a type, any fields are allowed.
 */
export type FieldsOf<T> = unknown extends T
  ? Fields
  : { readonly [Name in keyof Required<T>]: undefined extends T[Name] ? OptionalField : Schema };

export const text: Schema = { type: 'string' };
export const uuid: Schema = { ...text, format: 'uuid' };
export const time: Schema = { ...text, format: 'date-time' };
export const number: Schema = { type: 'number' };
export const flag: Schema = { type: 'boolean' };
/** An object whose fields aren't described. */
export const anyObject: Schema = { type: 'object' };

export const optional = (schema: Schema): OptionalField => ({ whenPresent: schema });

/** Describes a field that every response has, although its type allows `undefined`. */
export const always = (schema: Schema): OptionalField => ({ whenPresent: schema, isAlwaysPresent: true });

export const described = (schema: Schema, description: string): Schema => ({ ...schema, description });

/** Allows null too. `nullable` alone doesn't add null to a list of choices. */
export const orNull = (schema: Schema): Schema => ({
  ...schema,
  ...(Array.isArray(schema['enum']) && { enum: [...schema['enum'], null] }),
  nullable: true,
});

export const listOf = (items: Schema): Schema => ({ type: 'array', items });

/** Describes a union of strings by a list of them. */
export const oneOf = (choices: readonly string[]): Schema => ({ ...text, enum: [...choices] });

/** Describes a union of strings. The choices are keys, so that the compiler reports a missing one. */
export const choiceOf = <Choice extends string>(choices: Record<Choice, true>): Schema => oneOf(Object.keys(choices));

const listFields = (fields: Fields): { name: string; schema: Schema; isRequired: boolean }[] =>
  Object.entries(fields).map(([name, field]) => ({
    name,
    schema: field.whenPresent ?? field,
    isRequired: !field.whenPresent || field.isAlwaysPresent === true,
  }));

/** Describes an object in place. Its fields can't be models. */
export function objectOf<T>(fields: FieldsOf<NoInfer<T>>): Schema {
  const listed = listFields(fields);
  const properties = Object.fromEntries(listed.map(({ name, schema }) => [name, schema]));
  const required = listed.filter(({ isRequired }) => isRequired).map(({ name }) => name);
  // OpenAPI 3.0 forbids an empty list.
  return { type: 'object', properties, ...(required.length > 0 && { required }) };
}

/**
 * Describes an object as a named schema of the document, whose name generated clients give to its type. It replaces a
 * model of the application with the same name, so prefer `objectOf` for a new object.
 */
export function modelOf<T>(name: string, fields: FieldsOf<NoInfer<T>>): Schema {
  // oxlint-disable-next-line typescript/no-extraneous-class -- `@nestjs/swagger` names only classes.
  const model = { [name]: class {} }[name]!;
  for (const { name: field, schema, isRequired } of listFields(fields)) {
    ApiProperty({ ...toSwaggerOptions(schema), required: isRequired })(model.prototype, field);
  }
  return { type: model };
}

/** Converts a schema to the options of Swagger's decorators, which want a list of models as `[Model]`. */
export function toSwaggerOptions(schema: Schema): { readonly type: Type | [Type] } {
  const { items, ...rest } = schema as { readonly items?: Schema; readonly type: Type };
  return typeof items?.['type'] === 'function' ? { ...rest, type: [items['type'] as Type] } : (schema as typeof rest);
}
