/**
 * How many deliveries one scan may take. Two rules keep slots free for receivers that answer quickly. Beyond the
 * `spare` slots, a member gets no more than it is `sure` of, and a group a quarter of the `free` slots that exceed what
 * it `keepsFree`. That grows with its slow members, so that a group can't fill the slots by trying one unknown member
 * after the other.
 */
export interface Limits {
  /** Slots of this process that no member uses. */
  readonly free: number;
  /** How many more slots may go to receivers that are slow or unknown. */
  readonly spare: number;
  readonly groups: ReadonlyMap<string, readonly [room: number, keepsFree: number]>;
  /** The room of every other group. */
  readonly anyGroup: number;
  readonly members: ReadonlyMap<string, readonly [room: number, sure: number]>;
  /** The room of every other member. It is sure of one slot. */
  readonly anyMember: number;
  /** The same for a member that is its own group. */
  readonly ownMember: number;
}

/** More slots than any process has. PostgreSQL's integers have no infinity. */
export const unlimited = 1_000_000_000;

export const noLimits: Limits = {
  free: unlimited,
  spare: unlimited,
  groups: new Map(),
  anyGroup: unlimited,
  members: new Map(),
  anyMember: unlimited,
  ownMember: unlimited,
};

/** How many deliveries a claim without a scan may take. They are so low that no rule of {@link Limits} could forbid them. */
export interface QuickLimits {
  readonly slots: number;
  readonly groups: ReadonlyMap<string, number>;
  /** The room of every other group. */
  readonly anyGroup: number;
}
