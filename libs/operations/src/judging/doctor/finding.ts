import type { Obstacle } from '../../../../queue/src';

/** The check of the doctor that a finding comes from. */
export type Topic = 'connection' | 'settings' | 'pooler' | 'listen' | 'schema' | 'rights' | 'pauses' | 'deliveries';

/** One result of the doctor. A `note` is worth knowing, but may be intended. */
export interface Finding {
  readonly topic: Topic;
  readonly status: 'ok' | 'note' | 'problem';
  readonly text: string;
  /** What the operator should do about the finding. */
  readonly action?: string;
}

/** A finding before it gets its topic. */
export type Verdict = Omit<Finding, 'topic'>;

/** Creates the verdict of a check that passed. */
export const okVerdict = (text: string): Verdict => ({ status: 'ok', text });
/** Creates a verdict about something that is worth knowing, but may be intended. */
export const noteVerdict = ({ problem: text, action }: Obstacle): Verdict => ({ status: 'note', text, action });
/** Creates a verdict about something that must be fixed. */
export const problem = (obstacle: Obstacle): Verdict => ({ ...noteVerdict(obstacle), status: 'problem' });

/** Returns the verdicts of a check, or a single `ok` with `okText` if there are none. */
export const verdictsOrOk = (found: readonly Verdict[], okText: string): readonly Verdict[] =>
  found.length > 0 ? found : [okVerdict(okText)];
