import type { Answer } from './answer';

/** How long the response to a form is kept after it is ready, for a second submission of the same form. */
const keptFor = 10_000;

/**
 * Makes a double click act once, also without scripts: the second request gets the answer of the first. If it reaches
 * another process, the state of each message still keeps it from being retried or cancelled twice.
 */
export class SentForms {
  /** The responses to recently submitted forms, by deduplication key. */
  private readonly answers = new Map<string, Promise<Answer>>();

  /**
   * Runs `work`, unless the same form was just submitted. In that case, returns the response to the first.
   *
   * @param key identifies the user, the page that was served, and the fields. Without it, `work` always runs
   */
  once(key: string | undefined, work: () => Promise<Answer>): Promise<Answer> {
    if (key === undefined) return work();
    const known = this.answers.get(key);
    if (known) return known;
    const answer = work();
    this.answers.set(key, answer);
    const forget = (): boolean => this.answers.delete(key);
    answer.then(() => setTimeout(forget, keptFor).unref(), forget);
    return answer;
  }
}
