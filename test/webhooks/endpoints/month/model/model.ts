import type { Customer } from './customer';

/** What must have happened, by the guides alone. It imports nothing of the product but types. */
export class Model {
  readonly customers: Customer[] = [];

  /** The customers without a difference so far. */
  followed(): Customer[] {
    return this.customers.filter(({ difference }) => !difference);
  }

  /** The next time by which something must have been sent. */
  nextDeadline(): number {
    return Math.min(...this.followed().flatMap((customer) => customer.copies().map(({ deadline }) => deadline)));
  }
}
