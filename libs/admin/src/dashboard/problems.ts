import { HttpException } from '@nestjs/common';
import {
  DeliveryNotFoundError,
  DeliveryStateError,
  InvalidRequestError,
  isUnreachable,
  RequestTimeoutError,
  shortageOf,
} from '../../../queue/src';
import type { Problem } from './pages/other-pages';

/** Converts an error to an error page. Returns `undefined` for unexpected errors. */
export function errorToProblem(error: unknown): Problem | undefined {
  const text = (error as Error).message;
  if (error instanceof DeliveryNotFoundError) return { status: 404, title: 'Not found', text, canReload: false };
  if (error instanceof DeliveryStateError) return { status: 409, title: 'Nothing was changed', text, canReload: false };
  if (error instanceof InvalidRequestError) return { status: 400, title: 'Invalid request', text, canReload: false };
  if (error instanceof RequestTimeoutError) return { status: 503, title: 'That took too long', text, canReload: true };
  // Thrown by the application's own functions, such as `actor`.
  if (error instanceof HttpException) return { status: error.getStatus(), title: 'Refused', text, canReload: false };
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
  text: 'The log of the application has the details. Deliveries are not affected.',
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

/** The error page for a form that fails the CSRF checks: another site sent it, or its token is missing or outdated. */
export const csrfProblem = (why: 'other-site' | 'no-token'): Problem =>
  why === 'other-site'
    ? {
        status: 403,
        title: 'Refused',
        text: 'This form came from another site. Nothing was changed.',
        canReload: false,
      }
    : {
        status: 403,
        title: 'Refused',
        text:
          'This form’s token is missing or outdated. Nothing was changed. Go back, reload the page and try again. If this happens every ' +
          'time, check that the browser accepts cookies and that the application parses forms (bodyParser).',
        canReload: false,
      };
