import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { Mailer, MailModule, type MailTransport } from '@nestjs/mail';
import { Test } from '@nestjs/testing';
import { nestMail } from 'nest-deliveries/email';

export type Answer = readonly [status: number, body: object, headers?: Record<string, string>] | 'lost' | 'silence';

/** A provider's HTTP API on loopback. It gives the answers of the test, and accepts by default. */
export async function startProvider() {
  const requests: { headers: IncomingHttpHeaders; body: any }[] = [];
  const script: { answer: (body: any) => Answer | undefined } = { answer: () => undefined };
  const accepted: any[] = [];
  const server = createServer((request, response) => {
    void text(request).then((raw) => {
      const body = request.headers['content-type']?.includes('json') ? JSON.parse(raw) : raw;
      requests.push({ headers: request.headers, body });
      const id = `provider-${requests.length}`;
      const answer = script.answer(body);
      if (answer === 'lost') return void request.socket.destroy();
      if (answer === 'silence') return undefined;
      if (!answer) accepted.push(body);
      const [status, content, headers] = answer ?? [200, { id, MessageID: id, MessageId: id }];
      return response
        .writeHead(status, { 'content-type': 'application/json', ...headers })
        .end(JSON.stringify(content));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const close = () => server.close().closeAllConnections();
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests, accepted, script, close };
}

/** The `Mailer` of `@nestjs/mail` with its default retries, as a transport. */
export async function throughNestMail(transport: MailTransport) {
  const module = await Test.createTestingModule({ imports: [MailModule.forRoot({ transport })] }).compile();
  return nestMail(module.get(Mailer));
}
