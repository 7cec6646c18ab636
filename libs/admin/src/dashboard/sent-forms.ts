// Each page puts a `once` with its time into its forms. A process answers a form that it has just seen with the first
// result, so a double click acts once without scripts. A form of an old tab leaves alone what has happened since.
import type { DashboardResponse } from './answer';

/** How long the response to a form is kept after it is ready, for a second submission of the same form. */
const responseRetentionMs = 10_000;

/**
 * Makes a double click act once, also without scripts: the second request gets the answer of the first. If it reaches
 * another process, or comes later, the state of each delivery and `StaleForms` keep it from acting twice.
 */
export class SentForms {
  /** The responses to recently submitted forms, by deduplication key. */
  private readonly responses = new Map<string, Promise<DashboardResponse>>();

  /**
   * Runs `work`, unless the same form was just submitted. In that case, returns the response to the first.
   *
   * @param key identifies the user, the page that was served, and the fields. Without it, `work` always runs
   */
  runOnce(key: string | undefined, work: () => Promise<DashboardResponse>): Promise<DashboardResponse> {
    if (key === undefined) return work();
    const firstResponse = this.responses.get(key);
    if (firstResponse) return firstResponse;
    const answer = work();
    this.responses.set(key, answer);
    const forget = (): boolean => this.responses.delete(key);
    answer.then(() => setTimeout(forget, responseRetentionMs).unref(), forget);
    return answer;
  }
}
