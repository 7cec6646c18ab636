// The OpenAPI schemas of fields that several models have.

export const dateTimeSchema = { type: String, format: 'date-time' } as const;
export const nullableDateTimeSchema = { ...dateTimeSchema, nullable: true } as const;
export const optionalDateTimeSchema = { ...dateTimeSchema, required: false } as const;
export const nullableStringSchema = { type: String, nullable: true } as const;
export const optionalStringSchema = { type: String, required: false } as const;
