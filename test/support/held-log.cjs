/**
 * Holds back what Nest's logger prints, because many tests cause errors on purpose.
 *
 * @returns `end(hasFailed)` to call after each test, which prints its lines only if it has failed, and `restore`
 */
exports.holdLog = function holdLog() {
  const held = [];
  // oxlint-disable-next-line typescript/unbound-method -- called with its stream, and put back as it was
  const streams = [process.stdout, process.stderr].map((stream) => ({ stream, write: stream.write }));
  for (const { stream, write } of streams) {
    stream.write = (chunk, ...rest) => {
      if (typeof chunk !== 'string' || !/^\S*\[Nest\] \d+ /.test(chunk)) return write.call(stream, chunk, ...rest);
      held.push(() => write.call(stream, chunk));
      return true;
    };
  }
  return {
    end(hasFailed) {
      for (const print of held.splice(0)) if (hasFailed) print();
    },
    restore() {
      for (const { stream, write } of streams) stream.write = write;
    },
  };
};
