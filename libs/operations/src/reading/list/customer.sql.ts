// A customer's deliveries are found through two indexes: that of recipients, and that of names, which has the tenants
// of handlers. Neither is in the order of a list, so a page from them reads the customer's whole history. A list of a
// large customer therefore scans the newest deliveries instead, and uses the indexes only if that would cost more.
import { isHandlerChannelSql, onlyRow, type SqlRunner, storedTenantSql } from '../../../../queue/src';
import { Parameters } from '../../core/sql/parameters';
import { deliveryIdsOfNameSql } from '../../core/sql/subject.sql';

/** The value of the condition `customer`, and the forms in which recipients may have it. A `tenant` has no such forms. */
export interface Customer {
  readonly value: string;
  /** JSON values, one of which a recipient must contain. */
  readonly recipientPatterns: readonly string[];
}

/** The SQL placeholders of a {@link Customer}. */
export interface CustomerPlaceholders {
  readonly value: string;
  readonly recipientPatterns: readonly string[];
}

/** How many of the newest names {@link hasDeliveries} checks. An address can be the name of many emails. */
const maxCheckedNames = 500;

/** Adds a customer to the parameters of a statement. */
export const addCustomer = (parameters: Parameters, { value, recipientPatterns }: Customer): CustomerPlaceholders => ({
  value: parameters.add(value, 'text'),
  recipientPatterns: recipientPatterns.map((pattern) => parameters.add(pattern, 'jsonb')),
});

/** SQL condition: the recipient of the delivery `d` has the customer. */
const inRecipientSql = ({ recipientPatterns }: CustomerPlaceholders): string =>
  recipientPatterns.map((pattern) => `d.recipient @> ${pattern}`).join(' OR ') || 'false';

/** SQL condition: the handler of the delivery `d` has given it the customer as its tenant. */
const isTenantSql = ({ value }: CustomerPlaceholders): string =>
  `(${isHandlerChannelSql('d.channel')}) AND d.tenant = ${storedTenantSql('d.lane', value)}`;

/** SQL condition: the delivery `d` belongs to the customer. It is checked row by row. */
export const isOfCustomerSql = (customer: CustomerPlaceholders): string =>
  `((${inRecipientSql(customer)} OR ${isTenantSql(customer)}) IS TRUE)`;

/**
 * SQL condition that finds the deliveries `d` that may belong to the customer, through the customer's indexes. A tenant
 * that is also a subject or an ordering key is stored only once, so names of every kind count.
 */
export const mayBeOfCustomerSql = (schema: string, customer: CustomerPlaceholders): string => `(
  ${inRecipientSql(customer)} OR d.id = ANY (ARRAY (
    SELECT unnest(${deliveryIdsOfNameSql(schema)}) FROM ${schema}.delivery_subjects s WHERE s.name = ${customer.value})))`;

/** Whether the customer's indexes have more than `count` entries for it. Bitmap scans must be enabled. */
export async function isLargerThan(run: SqlRunner, schema: string, given: Customer, count: number): Promise<boolean> {
  const parameters = new Parameters();
  const customer = addCustomer(parameters, given);
  const text = `
SELECT EXISTS (
  SELECT FROM ${schema}.delivery_subjects s WHERE s.name = ${customer.value}
   UNION ALL
  SELECT FROM ${schema}.deliveries d WHERE ${inRecipientSql(customer)}
  OFFSET ${parameters.add(count, 'bigint')}) AS "isLarger"`;
  return onlyRow(await run<{ isLarger: boolean }>(text, parameters.values)).isLarger;
}

/** Whether a recipient has the customer, or one of the newest deliveries with that name has it as its tenant. */
export async function hasDeliveries(run: SqlRunner, schema: string, given: Customer): Promise<boolean> {
  const parameters = new Parameters();
  const customer = addCustomer(parameters, given);
  const text = `
SELECT EXISTS (SELECT FROM ${schema}.deliveries d WHERE ${inRecipientSql(customer)}) OR EXISTS (
  SELECT FROM (SELECT s.event_id, s.delivery_id FROM ${schema}.delivery_subjects s
                WHERE s.name = ${customer.value} ORDER BY s.event_id DESC LIMIT ${maxCheckedNames}) s
   CROSS JOIN LATERAL (SELECT FROM ${schema}.deliveries d
                        WHERE d.id = ANY (${deliveryIdsOfNameSql(schema)}) AND (${isTenantSql(customer)}) IS TRUE
                        LIMIT 1) d) AS "isFound"`;
  return onlyRow(await run<{ isFound: boolean }>(text, parameters.values)).isFound;
}
