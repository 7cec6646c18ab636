import { Readable } from 'node:stream';
import { type IncomingRequest, readForm } from '../../libs/pages/src';

/** Returns a request whose unparsed form has this size, and arrives in two parts. */
const requestOf = (bytes: number) =>
  Readable.from([Buffer.from('a='), Buffer.alloc(bytes - 2, 'x')]) as unknown as IncomingRequest;

describe('in an application without a form parser', () => {
  it('accepts a form of 200,000 bytes', async () => {
    expect((await readForm(requestOf(200_000))).get('a')?.length).toBe(199_998);
  });

  it('answers a form of 200,001 bytes with 413', async () => {
    await expect(readForm(requestOf(200_001))).rejects.toMatchObject({ status: 413 });
  });
});
