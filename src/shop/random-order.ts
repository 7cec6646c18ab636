import { type Customer, pickRandom, randomItem } from './customers';
import { randomStore } from './stores';

/** Picks a customer, an item and a store. */
export const randomOrder = (customers: readonly Customer[]): { accountId: string; item: string; store: string } => ({
  accountId: pickRandom(customers).accountId,
  item: randomItem(),
  store: randomStore().tenant,
});
