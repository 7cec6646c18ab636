import type { LaneHolds } from '../pause/lane-holds';
import { Loop } from '../process/loop';
import { inOwnContext } from '../process/own-context';
import type { HandlerSlots } from './handler-slots';
import type { DeliveryToLease, LeasedEvent } from './leased-event';

/** How long a lease waits for a slot before other processes can have it, in ms. Quick handlers free theirs far sooner. */
const slotPatience = 10;

/** The leased events that have committed. Starts their deliveries within the limits of a claim. */
export class Starts {
  private readonly waiting: LeasedEvent[] = [];
  private readonly timer = new Loop(() => this.review());
  private isPlanned = false;

  /** @param onDone gets each event once, with the deliveries that could not start */
  constructor(
    private readonly slots: HandlerSlots,
    private readonly holds: LaneHolds,
    private readonly onDone: (leased: LeasedEvent) => void,
  ) {
    slots.onFree(() => this.plan());
  }

  add(leased: LeasedEvent): void {
    this.waiting.push(leased);
    this.plan();
  }

  private plan(): void {
    if (this.waiting.length === 0) return;
    if (this.slots.claimingFor() > 0) this.timer.wake(slotPatience);
    if (this.isPlanned) return;
    this.isPlanned = true;
    inOwnContext(() => this.slots.betweenClaims(() => this.startAll()));
  }

  /** Doesn't wait for its turn, because a claim can hang for seconds while other processes have room. */
  private review(): void {
    for (const leased of this.waiting.splice(0)) {
      if (leased.isChecked) this.waiting.push(leased);
      else this.onDone(leased);
    }
    this.plan();
  }

  private startAll(): void {
    this.isPlanned = false;
    const now = performance.now();
    for (const leased of this.waiting.splice(0)) {
      leased.waitsUntil ??= now + slotPatience;
      for (const delivery of leased.deliveries) if (this.mayStart(leased, delivery)) this.start(leased, delivery);
      if (leased.deliveries.length > 0 && now < leased.waitsUntil) this.waiting.push(leased);
      else this.onDone(leased);
    }
    if (this.waiting.length > 0) this.timer.wake(slotPatience);
  }

  private mayStart(leased: LeasedEvent, { draft: { lane } }: DeliveryToLease): boolean {
    return leased.isChecked && this.slots.roomFor(lane) > 0 && !this.holds.hasHeldHandler(lane, leased.checkedAt);
  }

  private start(leased: LeasedEvent, delivery: DeliveryToLease): void {
    // First, because a handler that ends the process at once has crashed, and its lease must not be returned.
    leased.deliveries = leased.deliveries.filter((each) => each !== delivery);
    this.slots.start(leased.claimOf(delivery));
  }
}
