import {
  BadRequestException,
  type HttpException,
  PayloadTooLargeException,
  ServiceUnavailableException,
  UnauthorizedException,
} from '@nestjs/common';
import { WebhookSignatureError } from '../../core/errors';
import type { Reason } from './sender-log';

/** Why an incoming request was refused. `answer` is the response for its sender, and the rest is for operators. */
export class Refusal extends Error {
  private constructor(
    readonly reason: Reason,
    readonly answer: HttpException,
    /** A sentence without secrets or content. */
    readonly detail?: string,
  ) {
    super(reason);
  }

  /** Refuses a request with 401. All reasons get the same response, so that it doesn't help a forger. */
  static unauthorized(reason: 'unsigned' | 'signature' | 'timestamp', detail?: string): Refusal {
    return new Refusal(reason, new UnauthorizedException(new WebhookSignatureError().message), detail);
  }

  /** Refuses a body of more than `limit` bytes with 413. */
  static tooLarge(limit: number): Refusal {
    const message = `The body must be at most ${limit} bytes, the limit for this sender.`;
    return new Refusal('size', new PayloadTooLargeException({ statusCode: 413, code: 'WEBHOOK_TOO_LARGE', message }));
  }

  /** Refuses a body that was cut off or can't be decompressed, with 400. */
  static unreadable(): Refusal {
    return new Refusal(
      'unreadable',
      new BadRequestException('The body is incomplete, or not in its Content-Encoding.'),
    );
  }

  /** Refuses a request with 503, so that its sender tries again. */
  static unavailable(detail: string): Refusal {
    return new Refusal('unavailable', new ServiceUnavailableException('Try again later.'), detail);
  }
}
