// This error doesn't extend `DeliveriesError`, because the migrations don't depend on the libraries.

/** The schema name is invalid. */
export class SchemaNameError extends RangeError {
  override readonly name = 'SchemaNameError';
  readonly code = 'DELIVERIES_SCHEMA_NAME';
}
