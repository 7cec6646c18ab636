import { minute, second } from '../time';

/** What a receiver does with a request. `cut` closes the connection. */
export interface Answer {
  readonly status: number | 'cut';
  readonly header?: string;
  /** The pause that the header asks for, in ms. */
  readonly retryAfter?: number;
  /** Whether it gives the pause as a date. */
  readonly isDate?: boolean;
}

export interface Behaviour {
  readonly name: string;
  answer(type: string, now: number): Answer;
}

export const isAccepted = ({ status }: Answer): boolean => status !== 'cut' && status >= 200 && status <= 299;

const always = (status: Answer['status'], header?: string): Behaviour => ({
  name: `answers ${status}${header ? ` with ${JSON.stringify(header)}` : ''}`,
  answer: () => ({ status, ...(header && { header }) }),
});

const asksToWait = (status: number, seconds: number): Behaviour => ({
  name: `answers ${status} with Retry-After: ${seconds}`,
  answer: () => ({ status, header: `Retry-After: ${seconds}`, retryAfter: seconds * second }),
});

const namesADate: Behaviour = {
  name: 'answers 503 with a date in 20 minutes',
  answer: (_, now) => ({
    status: 503,
    header: `Retry-After: ${new Date(now + 20 * minute).toUTCString()}`,
    retryAfter: 20 * minute,
    isDate: true,
  }),
};

const rejects = (rejected: string): Behaviour => ({
  name: `rejects ${rejected}… with 400`,
  answer: (type) => ({ status: type.startsWith(rejected) ? 400 : 204 }),
});

export const working: readonly Behaviour[] = [
  ...Array<Behaviour>(10).fill(always(204)),
  ...Array<Behaviour>(4).fill(always(200)),
  always(200, 'Set-Cookie: a=b\x01'),
  always(200, 'Expires : 0'),
];

export const rejecting: readonly Behaviour[] = [rejects('order.refunded'), rejects('order.'), rejects('order.')];

export const gone: Behaviour = always(410);

export const broken: readonly Behaviour[] = [
  always(500),
  always(500),
  always(404),
  always(301, 'Location: /elsewhere'),
  always('cut'),
  gone,
  gone,
  always(429),
  asksToWait(429, 30),
  asksToWait(429, 3_600),
  asksToWait(503, 3_601),
  asksToWait(503, 86_400),
  namesADate,
  ...rejecting,
];
