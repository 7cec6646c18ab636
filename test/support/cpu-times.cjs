// Measures the CPU time of a test file in its worker, and hands it to times-reporter.cjs, which runs in Jest's main process.
const { randomUUID } = require('node:crypto');
const { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } = require('node:fs');
const { tmpdir } = require('node:os');
const path = require('node:path');

const root = path.join(__dirname, '../..');
const folder = path.join(root, '.data/test-cpu');
const noteOf = (testPath) => path.join(folder, encodeURIComponent(path.relative(root, testPath)));

/** Reads a line of Linux's /proc/<pid>/stat: the seconds of the process, and of its children that have exited. */
function parseStat(line) {
  const [user, system, childUser, childSystem] = line.split(') ').at(-1).split(' ').slice(11).map(Number);
  return { own: (user + system) / 100, children: (childUser + childSystem) / 100 };
}

function ofChildren(pid) {
  const file = `/proc/${pid}/stat`;
  return existsSync(file) ? parseStat(readFileSync(file, 'utf8')).children : NaN;
}

function used(postmaster) {
  const { user, system } = process.cpuUsage();
  return [(user + system) / 1e6, ofChildren('self'), ofChildren(postmaster)];
}

function readAndRemove(file) {
  const text = existsSync(file) ? readFileSync(file, 'utf8') : '';
  rmSync(file, { force: true });
  return text;
}

/** Starts a measurement. The servers that the test file starts append their processes to `serverLog` when they stop. */
exports.measureCpu = (testPath, postmaster) => {
  const before = used(postmaster);
  // Those servers may run as another user, who can't reach the checkout.
  const serverLog = path.join(tmpdir(), `nest-deliveries-cpu-${randomUUID()}`);
  writeFileSync(serverLog, '');
  chmodSync(serverLog, 0o622);
  const end = () => {
    const seconds = used(postmaster).map((now, index) => now - before[index]);
    mkdirSync(folder, { recursive: true });
    writeFileSync(noteOf(testPath), JSON.stringify({ seconds, serverLog }));
  };
  return { serverLog, end };
};

/** The seconds of Jest, of child processes and of PostgreSQL, each null if it is unknown. */
exports.takeCpu = (testPath) => {
  const note = readAndRemove(noteOf(testPath));
  if (!note) return [null, null, null];
  const { seconds, serverLog } = JSON.parse(note);
  const [jest, child, workerServer] = seconds;
  const processes = readAndRemove(serverLog).split('\n').filter(Boolean).map(parseStat);
  return [jest, child, processes.reduce((sum, { own, children }) => sum + own + children, workerServer)];
};
