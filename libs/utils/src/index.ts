export { BoundedMap, BoundedSet } from './bounded-map';
export { KeyedMutex } from './keyed-mutex';
export { Semaphore } from './semaphore';
export { type SingleFlight, singleFlight } from './single-flight';
export { dayMs, hourMs, minuteMs, secondMs } from './time-units';
export { withTimeout } from './with-timeout';
