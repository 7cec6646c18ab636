import { SchemaBehindError } from '../../core/errors';

/** The SQLSTATEs `invalid_schema_name`, `undefined_table` and `undefined_function`. */
const missingObjectPattern = /\b(3F000|42P01|42883)\b/;

/**
 * Turns PostgreSQL's error for a missing schema, table or function into advice, for a call before the module has
 * checked its tables.
 */
export function explainMissingTables(error: unknown, schema: string): unknown {
  // Drizzle and Sequelize wrap the driver's error, and Prisma has its code in the message.
  const text = [error, Object(error).cause, Object(error).original]
    .map((candidate) => `${Object(candidate).code} ${Object(candidate).message}`)
    .join(' ');
  if (!missingObjectPattern.test(text) || !text.includes(schema)) return error;
  return new SchemaBehindError(
    `The tables in schema "${schema}" are missing or outdated, and this call came before DeliveriesModule has started. Factories and ` +
      'the onModuleInit of global modules can run that early. Move the call to onApplicationBootstrap, or run "npx nest-deliveries migrate" first.',
    { cause: error },
  );
}
