// A worker that halts in its second step, after the writes and before the commit, until a shutdown aborts the handler.
import { once } from 'node:events';
import { Exporter } from './exporter';
import { startExports } from './start';

// oxlint-disable-next-line typescript/unbound-method -- called with their object below
const { run, step } = Exporter.prototype;
let aborted: Promise<unknown>;
let steps = 0;

Exporter.prototype.run = function (payload, handling) {
  aborted = once(handling.signal, 'abort');
  return run.call(this, payload, handling);
};

Exporter.prototype.step = async function (...given) {
  const hasMore = await step.apply(this, given);
  if ((steps += 1) === 2) {
    process.send!('halted');
    await aborted;
  }
  return hasMore;
};

void startExports(...(process.argv.slice(2) as [string, string, string])).then((app) => {
  app.enableShutdownHooks();
  return process.send!('started');
});
