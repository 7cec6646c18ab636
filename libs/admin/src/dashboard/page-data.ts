import { checksOmitted, type Operation, type Situation } from '../../../operations/src';
import { html } from '../../../pages/src';
import { RequestTimeoutError } from '../../../queue/src';
import { livePart, type PageContent, type View } from './view/view';

/** How long a bulk operation or replay stays on the page after it has ended. */
const endedOperationVisibleMs = 120_000;

/** Whether a bulk operation or replay is still running, or ended so recently that pages show it. */
export const isRecent = ({ endedAt }: Pick<Operation, 'endedAt'>, { clock }: View): boolean =>
  endedAt === null || clock.now.getTime() - endedAt.getTime() < endedOperationVisibleMs;

/**
 * Tracks the parts of a page whose queries timed out. Such a part must neither hide the rest of the page, nor look as
 * if it were empty.
 */
export class SlowParts {
  /** The names of the parts that timed out, as the warning lists them. */
  private readonly names = new Set<string>();

  /** Returns the data of a page's part. If its query times out, records the part's name and returns the fallback. */
  fallBackOnTimeout<T, Fallback>(name: string, query: Promise<T>, fallback: Fallback): Promise<T | Fallback> {
    return query.catch((error: unknown) => {
      if (!(error instanceof RequestTimeoutError)) throw error;
      this.names.add(name);
      return fallback;
    });
  }

  /**
   * Adds a warning to the top of the page that names the parts that timed out.
   *
   * @param situation the result of the health checks, if the page relies on it without showing it
   */
  addTimeoutWarning(page: PageContent, situation?: Situation): PageContent {
    const findings = situation ? [situation, ...situation.further] : [];
    if (findings.some(({ kind, error }) => kind === 'database_down' || error === checksOmitted)) {
      this.names.add('some checks for problems');
    }
    const list = new Intl.ListFormat('en').format([...this.names].toSorted());
    const note =
      list !== '' && html`<p class="notice warn">The database took too long, so this page lacks ${list}.</p>`;
    return { ...page, main: html`${livePart('slow', note)} ${page.main}` };
  }
}
