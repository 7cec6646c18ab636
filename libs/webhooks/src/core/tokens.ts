/** The injection token of the resolved options of `WebhooksModule`. */
export const optionsToken = Symbol('nest-deliveries webhooks options');
/** The injection token of the HTTP client that sends to the endpoints of tenants. */
export const httpToken = Symbol('nest-deliveries webhooks http');
/** The injection token of the connection pool for the requests of tenants. */
export const tenantDatabaseToken = Symbol('nest-deliveries webhooks database');
/** The injection token of the keyring of endpoints. Unlike `WebhookKeyring`, it is never undefined. */
export const endpointKeyringToken = Symbol('nest-deliveries webhooks keyring of endpoints');
/** The injection token of the option `endpoints.legacyHeaders`. */
export const legacyHeadersToken = Symbol('nest-deliveries webhooks legacy headers');

// These stand for providers of the `DeliveriesModule` that the option `deliveries` names. An alias under the class
// itself would change which module's provider `app.get(DeliveryRecorder)` returns.
export const cleanerToken = Symbol('DeliveryCleaner');
export const handlersToken = Symbol('DeliveryHandlers');
export const metricsToken = Symbol('DeliveriesMetrics');
export const obstaclesToken = Symbol('Obstacles');
export const operationsToken = Symbol('DeliveryOperations');
export const recorderToken = Symbol('DeliveryRecorder');
