/** The injection token of the resolved options of `WebhooksModule`. */
export const optionsToken = Symbol('nest-deliveries webhooks options');
/** The injection token of the HTTP client that sends to the endpoints of tenants. */
export const httpToken = Symbol('nest-deliveries webhooks http');
/** The injection token of the connection pool for the requests of tenants. */
export const tenantDatabaseToken = Symbol('nest-deliveries webhooks database');
