import { OutboundHttp } from 'nest-deliveries/outbound-http';
import type { Answer, Payload } from './application';

interface PostOptions {
  readonly body: Buffer;
  beforeConnect(): Promise<boolean>;
  beforeSend?(): Promise<void>;
}

/** Answers all webhooks in memory, because the HTTP client has timers and a parser that virtual time doesn't reach. */
export function answerWebhooks(runJob: (id: number) => Promise<Answer>): void {
  const post = async (_url: unknown, options: PostOptions): Promise<object> => {
    if (!(await options.beforeConnect())) {
      return { type: 'unreachable', kind: 'withdrawn' };
    }
    await options.beforeSend?.();
    const { data } = JSON.parse(String(options.body)) as { data: Payload };
    return { type: 'responded', body: Buffer.alloc(0), truncated: false, ...responseOf(await runJob(data.id)) };
  };
  Object.assign(OutboundHttp.prototype, { post });
}

function responseOf(answer: Answer): { status: number; headers: Record<string, string> } {
  if ('forMs' in answer) {
    return { status: 429, headers: { 'retry-after': String(Math.ceil(answer.forMs / 1_000)) } };
  }
  return { status: answer.kind === 'throw' ? 500 : 204, headers: {} };
}
