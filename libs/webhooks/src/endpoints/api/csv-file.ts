import { Readable, type Writable } from 'node:stream';
import { StreamableFile } from '@nestjs/common';

/**
 * Wraps the result of `exportMessages` in a response that downloads it as a CSV file.
 *
 * @internal
 */
export function csvFile(chunks: AsyncIterable<string>): StreamableFile {
  const file = new StreamableFile(Readable.from(chunks, { objectMode: false }), {
    type: 'text/csv; charset=utf-8',
    disposition: 'attachment; filename="webhook-messages.csv"',
  });
  // Destroy the connection after an error. By default, Nest ends the response as if the file were complete.
  return file.setErrorHandler((_error, response) => (response as unknown as Writable).destroy());
}
