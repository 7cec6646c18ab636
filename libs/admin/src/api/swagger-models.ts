// `@nestjs/swagger` names only classes, so each generated schema becomes one.
import type { Type } from '@nestjs/common';
import { ApiProperty, type Schema } from '../../../pages/src';
import { schemas } from './schemas.generated';

export type ModelName = keyof typeof schemas;

const models = new Map<ModelName, Type>();

/** Returns the class that stands for a named schema in Swagger's decorators. */
export function modelOf(name: ModelName): Type {
  const known = models.get(name);
  if (known) return known;
  // oxlint-disable-next-line typescript/no-extraneous-class
  const model = { [name]: class {} }[name]!;
  const { properties = {}, required = [] } = schemas[name];
  for (const [field, schema] of Object.entries(properties)) {
    ApiProperty({ ...toPropertyOptions(schema), required: required.includes(field) })(model.prototype, field);
  }
  models.set(name, model);
  return model;
}

/** Converts the schema of a field to the options of `ApiProperty`. */
function toPropertyOptions({ description, nullable, ...schema }: Schema): object {
  const notes = { ...(description && { description }), ...(nullable && { nullable }) };
  if (schema.$ref) return { ...notes, type: modelOf(schema.$ref as ModelName) };
  if (schema.items?.$ref) return { ...notes, type: [modelOf(schema.items.$ref as ModelName)] };
  if (schema.type && !schema.properties) return { ...notes, ...schema };
  // Swagger would describe any JSON as an object, and mistake an object's `required` for that of the field.
  return { ...notes, type: Object, anyOf: [schema] };
}
