// In ms. The triggers in the migration `recorded-leases` have the same values, so these can't grow.

/** How long a check of pauses counts. A pause waits this long before it commits. */
export const checkCounts = 100;

/** A transaction that commits later than this after `record` removes the lease itself. */
export const lapsesAfter = 1_000;
