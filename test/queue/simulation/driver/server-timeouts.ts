// PostgreSQL measures its timeouts by the real clock, so they would fire only on a slow machine. The driver turns them
// off by renaming them in all SQL, which includes the functions that migrations create: `lock_timeout` becomes the
// custom setting `lock.timeout`. SQL can set and read that as before, but it has no effect.

const prefixes = ['statement', 'lock', 'transaction', 'idle_session', 'idle_in_transaction_session'];
const timeoutPattern = new RegExp(`\\b(${prefixes.join('|')})_timeout\\b`, 'g');

/** The defaults of the renamed settings. Reading a custom setting without a value is an error. */
export const renamedTimeouts = Object.fromEntries(prefixes.map((prefix) => [`${prefix}.timeout`, '0']));

/** Renames the timeouts in a message to PostgreSQL. The message keeps its length, so its header stays valid. */
export const renameTimeouts = (message: Buffer): Buffer =>
  Buffer.from(message.toString('latin1').replaceAll(timeoutPattern, '$1.timeout'), 'latin1');
