import { BoundedMap } from '../../../../utils/src';
import { doubledPauseMs, maxRequestedPauseMs, minPauseMs } from './learned-rate';

/** How many of the latest refusals show which groups a rate concerns. */
const maxRecentRefusals = 16;
/** Refusals that hit more groups than this concern the whole receiver. */
const maxLimitedGroups = 3;
/** A bystander's refusal counts if the score is above this. Each adds one, and each acceptance takes `credit` off. */
const bystanderThreshold = { score: 2, credit: 1 / 3 };
/**
 * The score from which a group may pause alone. A round of refusals adds one, or two if the refusal before hit the same
 * group. Further refusals of a round add a half, up to a score of two. Each acceptance takes `credit` off.
 */
const groupThreshold = { score: 3, credit: 1 / 3 };
/** How many of the latest acceptances show which groups the receiver mainly serves. */
const maxRecentAcceptances = 32;
/** After this many rounds of refusals without an acceptance, earlier refusals no longer show whom a rate concerns. */
const closedAfterRounds = 3;
/** How many groups of one receiver a process remembers. */
const maxGroups = 100;

/**
 * The groups to which a request belongs, and for which a receiver may have separate limits: a mailbox and its domain,
 * or an event type. The narrowest comes first, and all requests to one receiver have equally many.
 */
export type Groups = readonly string[];

/** What is known about a group that has been refused. */
interface RefusedGroup {
  /** The sum that is compared with {@link groupThreshold}. */
  score: number;
  /** When its last round of refusals began, by `performance.now()`. */
  refusedAt: number;
  /** How long it pauses alone from then on. It is 0 once one of its requests is accepted. */
  pauseMs: number;
}

/** Whether a request was in flight, or about to be, when another one was refused. Such refusals form one round. */
const isSameRound = (startedAt: number, refusedAt: number): boolean => startedAt < refusedAt + minPauseMs / 2;

/**
 * Finds out whom the refusals of one receiver concern. While they hit only a few groups, the requests of other groups
 * are bystanders, which follow no learned rate. A group that is refused again and again while others are accepted
 * pauses alone. This stays in the memory of one process, so no address is stored.
 */
export class RefusedGroups {
  /** The groups of the latest refusals, oldest first. */
  private recent: Groups[] = [];
  /** The groups of the latest acceptances, oldest first. */
  private recentlyAccepted: Groups[] = [];
  private readonly byName = new BoundedMap<string, RefusedGroup>(maxGroups);
  /** The latest rounds of refusals since the last acceptance, oldest first. Times are by `performance.now()`. */
  private closedRounds: { refusals: number; readonly refusedAt: number }[] = [];
  /** The sum that is compared with {@link bystanderThreshold}. */
  private bystanderScore = bystanderThreshold.score;
  /** When the latest accepted request began, by `performance.now()`. */
  private lastAcceptedStart = -Infinity;

  /** The few groups that the latest refusals have hit, at the narrowest level. Undefined if they have hit many. */
  get limited(): { readonly level: number; readonly names: readonly string[] } | undefined {
    for (const level of this.recent[0]?.keys() ?? []) {
      const names = [...new Set(this.recent.map((groups) => groups[level]!))];
      // Without repeats, the next refusal may well hit yet another group.
      if (names.length <= Math.min(maxLimitedGroups, this.recent.length / 2)) return { level, names };
    }
    return undefined;
  }

  /** Whether the refusals concern only other groups. */
  isBystander(groups: Groups): boolean {
    const { limited } = this;
    return limited !== undefined && !limited.names.includes(groups[limited.level]!);
  }

  /** Returns how long one of these groups still pauses alone, or 0. */
  pausedForMs(groups: Groups): number {
    const known = groups.flatMap((name) => this.byName.get(name) ?? []);
    const endTimes = known.map(({ refusedAt, pauseMs }) => refusedAt + pauseMs);
    return Math.max(0, Math.max(...endTimes) - performance.now());
  }

  /**
   * @param startedAt when the request began, by `performance.now()`
   * @param isBystander whether it has passed a learned rate
   */
  accepted(groups: Groups, startedAt: number, isBystander: boolean): void {
    this.lastAcceptedStart = Math.max(this.lastAcceptedStart, startedAt);
    this.recentlyAccepted = [...this.recentlyAccepted, groups].slice(-maxRecentAcceptances);
    this.closedRounds = [];
    if (isBystander) this.bystanderScore = Math.max(0, this.bystanderScore - bystanderThreshold.credit);
    for (const group of groups.flatMap((name) => this.byName.get(name) ?? [])) {
      group.score = Math.max(0, group.score - groupThreshold.credit);
      if (startedAt > group.refusedAt) group.pauseMs = 0;
    }
  }

  /**
   * Counts a refusal, and returns whether it says something about the receiver's rate.
   *
   * @param startedAt when the request began, by `performance.now()`
   * @param requestedPauseMs the delay in the receiver's `Retry-After`, or 0
   * @param isBystander whether it has passed a learned rate
   */
  refused(groups: Groups, startedAt: number, requestedPauseMs: number, isBystander: boolean): boolean {
    // A mailbox that is refused again says nothing about its domain.
    const repeatedLevel = groups.findIndex((name) => (this.byName.get(name)?.score ?? 0) > 0);
    const suspects = repeatedLevel < 0 ? groups : groups.slice(0, repeatedLevel + 1);
    const pausesMs = suspects.map((name) => this.countInGroup(name, startedAt, requestedPauseMs));
    if (pausesMs.some((pauseMs) => pauseMs > 0)) return false;
    if (isBystander) {
      this.bystanderScore = Math.min(this.bystanderScore, bystanderThreshold.score) + 1;
      if (this.bystanderScore <= bystanderThreshold.score) return false;
    }
    this.recent = [...this.recent, groups].slice(-maxRecentRefusals);
    this.countInRound(startedAt);
    return true;
  }

  /** Forgets the latest refusals, because they have led to no rate, or it has ended. */
  forgetRecent(): void {
    this.recent = [];
    this.bystanderScore = bystanderThreshold.score;
  }

  /** Counts a refusal in its round. While nothing is accepted, this forgets the refusals of earlier rounds. */
  private countInRound(startedAt: number): void {
    const last = this.closedRounds.at(-1);
    if (last && isSameRound(startedAt, last.refusedAt)) last.refusals += 1;
    else this.closedRounds.push({ refusals: 1, refusedAt: performance.now() });
    if (this.closedRounds.length < closedAfterRounds) return;

    // A closed group can fill the front of a queue. Only the requests of others show whether the receiver is open.
    this.closedRounds = this.closedRounds.slice(-closedAfterRounds);
    const refusals = this.closedRounds.reduce((sum, round) => sum + round.refusals, 0);
    this.recent = this.recent.slice(-refusals);
  }

  /** Counts a refusal of one group, and returns how long the group pauses alone, or 0. */
  private countInGroup(name: string, startedAt: number, requestedPauseMs: number): number {
    const group = this.byName.get(name) ?? { score: 0, refusedAt: -Infinity, pauseMs: 0 };
    this.byName.delete(name);
    this.byName.set(name, group);
    if (isSameRound(startedAt, group.refusedAt)) {
      group.score = Math.max(group.score, Math.min(group.score + 1 / 2, groupThreshold.score - 1));
      return group.pauseMs;
    }

    const isRepeated = group.score > 0 && this.recent.at(-1)?.includes(name);
    group.score = Math.min(group.score, groupThreshold.score) + (isRepeated ? 2 : 1);
    const isReceiverOpen = group.pauseMs > 0 || this.lastAcceptedStart > group.refusedAt;
    // If the receiver mainly serves this group, the group's limit may well be that of the receiver.
    const acceptances = this.recentlyAccepted.filter((groups) => groups.includes(name)).length;
    const isMinority = acceptances < this.recentlyAccepted.length / 4;
    // A closed group at the front of a queue keeps the others from showing that the receiver is open.
    const mayHideOthers = isRepeated && acceptances === 0;
    const isSingledOut = group.score >= groupThreshold.score && (isReceiverOpen || mayHideOthers) && isMinority;
    const pauseMs = Math.max(doubledPauseMs(group.pauseMs), Math.min(requestedPauseMs, maxRequestedPauseMs));
    group.pauseMs = isSingledOut ? pauseMs : 0;
    group.refusedAt = performance.now();
    return group.pauseMs;
  }
}
