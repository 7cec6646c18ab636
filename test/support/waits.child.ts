// Preloaded by `runTsWithWait`.
import { writeSync } from 'node:fs';
import { watchTimers } from './waits';

const timers = watchTimers();
process.on('exit', () => writeSync(3, String(timers.stop())));
