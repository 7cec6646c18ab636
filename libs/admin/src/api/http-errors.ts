import {
  BadRequestException,
  ConflictException,
  type HttpException,
  NotFoundException,
  ServiceUnavailableException,
} from '@nestjs/common';
import {
  type DeliveriesError,
  DeliveryNotFoundError,
  DeliveryStateError,
  InvalidRequestError,
  isUnreachable,
  refusalOf,
  shortageOf,
  RequestTimeoutError,
} from '../../../queue/src';

/**
 * Converts an expected error of an operation to its HTTP exception, which the application's exception filters handle as
 * usual. Returns `undefined` for other errors, which Nest logs and answers without details.
 */
export function toHttpException(error: unknown): HttpException | undefined {
  if (error instanceof InvalidRequestError) return new BadRequestException(errorBody(400, error, { path: error.path }));
  if (error instanceof DeliveryNotFoundError) {
    return new NotFoundException(errorBody(404, error, { abandoned: error.abandoned }));
  }
  if (error instanceof DeliveryStateError) {
    const { status, inFlight } = error;
    return new ConflictException(errorBody(409, error, { status, inFlight }));
  }
  if (error instanceof RequestTimeoutError) return new ServiceUnavailableException(errorBody(503, error, {}));
  if (!isUnreachable(error)) return undefined;
  const refusal = refusalOf(error);
  const problem = refusal
    ? `${refusal.reason.problem}.`
    : (shortageOf(error)?.problem ?? 'The database does not respond.');
  const message = `${problem} Recorded deliveries are safe. Try again later.`;
  return new ServiceUnavailableException({ statusCode: 503, code: 'DELIVERIES_DATABASE_UNREACHABLE', message });
}

const errorBody = (statusCode: number, { code, message }: DeliveriesError, extraFields: object): object => ({
  statusCode,
  code,
  message,
  ...extraFields,
});
