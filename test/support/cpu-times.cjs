// Measures the CPU time of a test file in its worker, and hands it to times-reporter.cjs, which runs in Jest's main process.
const { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } = require('node:fs');
const path = require('node:path');

const root = path.join(__dirname, '../..');
const folder = path.join(root, '.data/test-cpu');
const noteOf = (testPath) => path.join(folder, encodeURIComponent(path.relative(root, testPath)));

/** The seconds that a process's children used before they exited. Only Linux reports them, in hundredths. */
function ofChildren(pid) {
  const file = `/proc/${pid}/stat`;
  if (!existsSync(file)) return NaN;
  const [user, system] = readFileSync(file, 'utf8').split(') ').at(-1).split(' ').slice(13);
  return (Number(user) + Number(system)) / 100;
}

function used(postmaster) {
  const { user, system } = process.cpuUsage();
  return [(user + system) / 1e6, ofChildren('self'), ofChildren(postmaster)];
}

/** Returns the function that ends the measurement. */
exports.measureCpu = (testPath, postmaster) => {
  const before = used(postmaster);
  return () => {
    mkdirSync(folder, { recursive: true });
    writeFileSync(noteOf(testPath), JSON.stringify(used(postmaster).map((now, index) => now - before[index])));
  };
};

/** The seconds of Jest, of child processes and of the worker's PostgreSQL server, each null if it is unknown. */
exports.takeCpu = (testPath) => {
  if (!existsSync(noteOf(testPath))) return [null, null, null];
  const seconds = JSON.parse(readFileSync(noteOf(testPath), 'utf8'));
  rmSync(noteOf(testPath), { force: true });
  return seconds;
};
