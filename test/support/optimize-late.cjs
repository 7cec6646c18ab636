// Lets V8 optimize a function only after 15 times as much use as usual. Each test file and child process loads the code
// anew and ends within seconds, so most of the optimizer's work would never pay off.
const { setFlagsFromString } = require('node:v8');

// Later versions of Node don't have this flag.
if (process.versions.node.startsWith('20.')) {
  setFlagsFromString('--interrupt-budget=1000000');
}
