import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { revealPaths } from '../../libs/outbound-http/src/request/hidden-path';

// Today's undici writes a head as one string, which all other specs cover. These are ways in which a later one might.

const head = 'POST /redacted HTTP/1.1\r\nhost: a\r\n\r\n';

function socketFor(path: string) {
  const socket = new PassThrough();
  revealPaths(socket as never)(path);
  return socket;
}

it.each([head, Buffer.from(head)])('sends the real path, and leaves the body alone', (written) => {
  const socket = socketFor('/hook?code=$&');
  socket.write(written);
  socket.write(head);
  expect(String(socket.read())).toBe(`POST /hook?code=$& HTTP/1.1\r\nhost: a\r\n\r\n${head}`);
});

it('sends nothing if a request begins with a part of its first line', async () => {
  const socket = socketFor('/hook');
  socket.write('POST /red');
  expect(await once(socket, 'error')).toMatchObject([{ code: 'ERR_UNDICI_VERSION' }]);
  expect(socket.readableLength).toBe(0);
});
