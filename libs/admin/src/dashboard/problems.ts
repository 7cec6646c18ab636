import { HttpException } from '@nestjs/common';
import { type FormProblem, hostHeaderAdvice } from '../../../pages/src';
import {
  codeOf,
  DeliveryNotFoundError,
  DeliveryStateError,
  InvalidRequestError,
  isMissingRight,
  isUnreachable,
  RequestTimeoutError,
  shortageOf,
} from '../../../queue/src';
import type { Problem } from './pages/other-pages';

/**
 * Converts an error to an error page. Returns `undefined` for unexpected errors.
 *
 * @param isCommand whether the command `dashboard` serves the page
 */
export function errorToProblem(error: unknown, isCommand = false): Problem | undefined {
  const text = (error as Error).message;
  if (error instanceof DeliveryNotFoundError) return { status: 404, title: 'Not found', text, canReload: false };
  if (error instanceof DeliveryStateError) return { status: 409, title: 'Nothing was changed', text, canReload: false };
  if (error instanceof InvalidRequestError) return { status: 400, title: 'Invalid request', text, canReload: false };
  if (error instanceof RequestTimeoutError) return { status: 503, title: 'That took too long', text, canReload: true };
  // Thrown by the application's own functions, such as `actor`.
  if (error instanceof HttpException) return { status: error.getStatus(), title: 'Refused', text, canReload: false };
  const hideButtons = `To hide the buttons, ${isCommand ? 'start the command with --read-only' : 'set admin.canAct'}.`;
  if (isMissingRight(error)) {
    const advice = `PostgreSQL says: ${text}. Use a role with the rights of your workers. ${hideButtons}`;
    return { status: 403, title: 'The database role lacks a right', text: advice, canReload: false };
  }
  // 25006: read_only_sql_transaction
  if (codeOf(error) === '25006') {
    const advice = `Connect to the primary, or turn off default_transaction_read_only. ${hideButtons}`;
    return { status: 503, title: 'The database is read-only', text: advice, canReload: false };
  }
  const shortage = shortageOf(error);
  if (shortage) return { status: 503, title: shortage.problem.slice(0, -1), text: shortage.action, canReload: true };
  if (isUnreachable(error)) {
    const down = 'Deliveries are safe in it. They are sent when it is back.';
    return { status: 503, title: 'The database does not answer', text: down, canReload: true };
  }
  return undefined;
}

/** The error page for unexpected errors. Their details are only logged, because they may contain sensitive data. */
export const unexpectedProblem: Problem = {
  status: 500,
  title: 'Something went wrong',
  text: 'The log of the application has the details.',
  canReload: true,
};

/**
 * Adapts an error page to a submitted form, which can't be loaded again. After an error of the server, its change may
 * or may not have been committed.
 */
export const problemAfterForm = (problem: Problem): Problem =>
  problem.canReload
    ? { ...problem, text: `${problem.text} Check the log to see whether your change was made.`, canReload: false }
    : problem;

/** What the user reads for each reason why a form fails the CSRF checks. */
export const formProblemTexts: Readonly<Record<FormProblem, string>> = {
  'other-site': 'This form came from another site. Nothing was changed.',
  'other-host': `This form came from another site, or a proxy has changed the Host header. Nothing was changed. ${hostHeaderAdvice}`,
  'no-token':
    'This form’s token is missing or outdated. Nothing was changed. Go back, reload the page and try again. If this happens every ' +
    'time, check that the browser accepts cookies and that the application parses forms (bodyParser).',
};

/** The error page for a form that fails the CSRF checks. */
export const csrfProblem = (why: FormProblem): Problem => ({
  status: 403,
  title: 'Refused',
  text: formProblemTexts[why],
  canReload: false,
});
