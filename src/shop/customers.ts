import { type EmailAddress, emailAddress } from 'nest-deliveries/email';

/** The domain of the simulated customers' addresses. */
const customerDomain = 'customers.example';

export const customerAddress = (handle: string): EmailAddress => emailAddress(`${handle}@${customerDomain}`);

/** The customers of the shop. */
export const customerNames = [
  ...['Ada', 'Alan', 'Annie', 'Barbara', 'Chien', 'Dorothy', 'Edsger', 'Emmy', 'Frances', 'Grace', 'Hedy', 'Joan'],
  ...['Kathleen', 'Katherine', 'Kurt', 'Lise', 'Lynn', 'Margaret', 'Mary', 'Radia', 'Rosa', 'Sofia', 'Tim', 'Vera'],
];

/** The items that customers usually order. The handler `invoice` has a tax rate for each. */
export const items = [
  'a teapot',
  'a lamp',
  'two mugs',
  'a notebook',
  'a kite',
  'a blanket',
  'a clock',
  'six candles',
  'a map',
];

/** The fraction of all orders that is refunded. */
export const refundedShare = 0.15;

export const randomItem = (): string => pickRandom(items);

export const pickRandom = <T>(list: readonly T[]): T => list[Math.floor(Math.random() * list.length)]!;

export interface Customer {
  readonly accountId: string;
  readonly handle: string;
  readonly addressId: string;
  readonly email: string;
}

/** Reads the active accounts with the handles $1, and their primary addresses. */
export const customersSql = `
SELECT a.id AS "accountId", a.handle, ad.id AS "addressId", ad.email
  FROM accounts a JOIN addresses ad ON ad.account_id = a.id AND ad.is_primary
 WHERE a.status = 'active' AND a.handle = ANY($1)`;
