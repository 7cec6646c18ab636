import { checksOmitted, type DeliveryOperations, type Operation, type Situation } from '../../../operations/src';
import { html } from '../../../pages/src';
import { RequestTimeoutError } from '../../../queue/src';
import { live, type PageContent, type View } from './view/view';

/** How long an operation stays on the page after it has ended, in ms. */
const shownFor = 120_000;

export const isRecent = ({ endedAt }: Pick<Operation, 'endedAt'>, { clock }: View): boolean =>
  endedAt === null || clock.now.getTime() - endedAt.getTime() < shownFor;

/** Operations that are running, or have just ended. */
export async function recentOperations(operations: DeliveryOperations, view: View): Promise<readonly Operation[]> {
  const latest = await operations.operationList({ limit: 5 });
  return latest.filter((each) => isRecent(each, view));
}

/** The parts of a page that take too long. They must neither hide the rest, nor look as if they were empty. */
export class SlowParts {
  private readonly names = new Set<string>();

  unlessSlow<T, Other>(name: string, answer: Promise<T>, otherwise: Other): Promise<T | Other> {
    return answer.catch((error: unknown) => {
      if (!(error instanceof RequestTimeoutError)) throw error;
      this.names.add(name);
      return otherwise;
    });
  }

  /**
   * Names them at the top of the page.
   *
   * @param situation if the page relies on it without showing it
   */
  notedOn(page: PageContent, situation?: Situation): PageContent {
    const findings = situation ? [situation, ...situation.further] : [];
    if (findings.some(({ kind, error }) => kind === 'database_down' || error === checksOmitted)) {
      this.names.add('some checks for problems');
    }
    const list = new Intl.ListFormat('en').format([...this.names].toSorted());
    const note =
      list !== '' && html`<p class="notice warn">The database took too long, so this page lacks ${list}.</p>`;
    return { ...page, main: html`${live('slow', note)} ${page.main}` };
  }
}
