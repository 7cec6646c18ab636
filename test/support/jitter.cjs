// Holds back some of what clients send to PostgreSQL, as a busy machine would. It finds tests that depend on which of two statements is
// first; see test/README.md. Child processes inherit it through NODE_OPTIONS.
const { Socket } = require('node:net');
const { setTimeout } = require('node:timers');

/** In ms. */
const longest = 60;
/** The part of all messages that is held back. */
const share = 0.04;
/** Statements with this in their name or first words are always held back, instead of random ones. */
const late = process.env.TEST_LATE;
/** Protocol 3.0 in a startup message. */
const protocol = 0x30000;

// Tests replace it.
const { random } = Math;
// oxlint-disable-next-line typescript/unbound-method -- called with its object below
const { write } = Socket.prototype;
const toPostgres = new WeakSet();

/** @returns {number} in ms */
function delayOf(socket, data) {
  if (!Buffer.isBuffer(data)) return 0;
  const isStartup = data.length > 8 && data.readInt32BE(4) === protocol;
  if (isStartup) toPostgres.add(socket);
  if (!toPostgres.has(socket)) return 0;
  if (late) return data.subarray(0, 80).includes(late) ? 2 * longest : 0;
  return isStartup || (socket.writableLength === 0 && random() < share) ? random() * longest : 0;
}

Socket.prototype.write = function (...given) {
  const ms = delayOf(this, given[0]);
  if (ms > 0) {
    this.cork();
    setTimeout(() => this.uncork(), ms);
  }
  return write.apply(this, given);
};
