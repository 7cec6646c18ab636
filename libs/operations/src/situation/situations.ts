import { Injectable } from '@nestjs/common';
import { codeOf, isUnreachable, RequestTimeoutError, shortageOf } from '../../../queue/src';
import { judge, nothing } from './rules/judge';
import { QueueState } from './queue-state';
import { ReceiverNames } from './facts/receiver-names';
import type { Situation } from './situation';

/** Says how the queue is doing. */
@Injectable()
export class Situations {
  /** When the database last responded. */
  private knownAt: Date | undefined;
  /** Several parts of a page ask about the same reading. */
  private readonly judged = new WeakMap<object, Situation>();

  constructor(
    private readonly state: QueueState,
    private readonly names: ReceiverNames,
  ) {}

  async now(): Promise<Situation> {
    try {
      const facts = await this.state.read();
      const situation = this.judged.get(facts) ?? judge(facts);
      this.judged.set(facts, situation);
      this.knownAt = situation.at;
      return await this.named(situation);
    } catch (error) {
      if (!isSilence(error)) throw error;
      return this.unknown(error);
    }
  }

  private async named(situation: Situation): Promise<Situation> {
    const all = [situation, ...situation.further];
    const names = await this.names.of(all.flatMap(({ receiver }) => receiver ?? []));
    const withName = (each: Situation): Situation =>
      each.receiver ? { ...each, receiver: names.named(each.receiver) } : each;
    return { ...withName(situation), further: situation.further.map(withName) };
  }

  private unknown(error: unknown): Situation {
    const cause = error instanceof RequestTimeoutError ? slowQuery : shortageOf(error);
    return {
      ...nothing,
      at: new Date(),
      isOnly: true,
      further: [],
      kind: 'database_down',
      severity: 'critical',
      since: this.knownAt ?? null,
      error: shortageOf(error) ? codeOf(error) : null,
      problem: cause?.problem ?? null,
      advice: cause?.action ?? null,
      actions: ['reload'],
    };
  }
}

/** A lock on a table or a busy disk, for example. */
const slowQuery = { problem: 'A query took too long.', action: 'Look for locks and long queries in pg_stat_activity.' };

const isSilence = (error: unknown): boolean => isUnreachable(error) || error instanceof RequestTimeoutError;
