/**
 * What the caller does after a call:
 *
 * - `refill`: it frees its slot without waiting for the outcomes to be written
 * - `chain`: it sends the next delivery of the ordering key, which is claimed together with writing the outcome
 * - `report`: it returns what was written
 */
export type AfterCall = 'refill' | 'chain' | 'report';
