import type { OutboundResult } from 'nest-deliveries/outbound-http';
import { readFailure } from '../../../operations/src';
import type { AttemptReason, TlsProblem } from './message-views';

/** The exact kind of an error, as in a delivery's `last_error`. */
export function causeOf(result: Exclude<OutboundResult, { type: 'responded' }>): string {
  switch (result.type) {
    case 'timedOut':
      return `timeout:${result.phase}`;
    case 'unreachable':
      return result.kind;
    case 'refused':
      return `refused:${result.reason}`;
    case 'invalid':
      return result.code;
  }
}

export function tlsProblemOf(error: string): TlsProblem | undefined {
  const { cause, detail } = readFailure(error);
  return cause === 'tls' ? detail : undefined;
}

/**
 * What tenants see of a cause. Everything that prevented a connection is one reason, so that endpoints can't be used to
 * look for internal hosts.
 */
export function reasonOf(error: string): Exclude<AttemptReason, 'answered'> {
  const { cause, detail } = readFailure(error);
  return cause === 'tls' ? 'certificate' : cause === 'answer' ? 'not_connected' : detail;
}

export const isAccepted = (status: number | null): boolean => status !== null && status >= 200 && status <= 299;
