// The situation is the dashboard's first line, the output of the command `situation` and the gauge
// `deliveries_situation`, so the three can't disagree. `facts/` reads the tables, `rules/` finds and ranks the problems
// without I/O, and only `text/` makes sentences.
import { Injectable } from '@nestjs/common';
import { codeOf, isUnreachable, RequestTimeoutError, shortageOf } from '../../../../queue/src';
import { ReceiverNames } from '../../reading/describe/receiver-names';
import { QueueState } from './queue-state';
import { judge, situationDefaults } from './rules/judge';
import type { Situation } from './situation';
import { inWords } from './text/reasons';

/** Provides the current situation of the queue: it judges the cached facts, and adds the names of receivers. */
@Injectable()
export class Situations {
  /** When the database last responded. */
  private lastReadAt: Date | undefined;
  /** The situation for each reading of the facts, because several parts of a page ask about the same reading. */
  private readonly situationByFacts = new WeakMap<object, Situation>();

  constructor(
    private readonly state: QueueState,
    private readonly names: ReceiverNames,
  ) {}

  /** Returns the worst problem of the queue, with all others. If the database is down, the situation says so. */
  async now(): Promise<Situation> {
    try {
      const facts = await this.state.read();
      const situation = this.situationByFacts.get(facts) ?? inWords(judge(facts));
      this.situationByFacts.set(facts, situation);
      this.lastReadAt = situation.at;
      return await this.withReceiverNames(situation);
    } catch (error) {
      if (!isDatabaseUnavailable(error)) throw error;
      return this.databaseDownSituation(error);
    }
  }

  private async withReceiverNames(situation: Situation): Promise<Situation> {
    const { retries } = situation;
    const all = [situation, ...situation.further];
    const names = await this.names.of([...all, ...(retries ?? [])].flatMap(({ receiver }) => receiver ?? []));
    const withName = <T extends Pick<Situation, 'receiver'>>(finding: T): T =>
      finding.receiver ? { ...finding, receiver: names.named(finding.receiver) } : finding;
    return {
      ...withName(situation),
      further: situation.further.map(withName),
      ...(retries && { retries: retries.map(withName) }),
    };
  }

  /** Returns the situation for a reading that has failed because the database is unreachable, overloaded or slow. */
  private databaseDownSituation(error: unknown): Situation {
    const shortage = shortageOf(error);
    return inWords({
      ...situationDefaults,
      at: new Date(),
      isOnly: true,
      further: [],
      kind: 'database_down',
      severity: 'critical',
      since: this.lastReadAt ?? null,
      error: shortage ? codeOf(error) : null,
      ...(shortage && { reason: { type: 'reported', problem: shortage.problem, action: shortage.action } }),
      ...(error instanceof RequestTimeoutError && { reason: { type: 'slow_query' } }),
      actions: ['reload'],
    });
  }
}

const isDatabaseUnavailable = (error: unknown): boolean => isUnreachable(error) || error instanceof RequestTimeoutError;
