import { AsyncResource } from 'node:async_hooks';
import { syncBuiltinESMExports } from 'node:module';
import { epochMs, real, type ScheduledEvent, world } from './world';

/** How long a process has run before its application starts. */
const loadingMs = 1_500;

type Callback = (...args: unknown[]) => void;

/** Replaces Node's `Timeout` and `Immediate`. An immediate has a delay of 0. */
class Timer extends AsyncResource {
  private readonly owner = world.current;
  private event: ScheduledEvent | undefined;

  constructor(
    private readonly callback: () => void,
    private readonly delayMs: number,
    private readonly repeats = false,
  ) {
    super('Timer');
    this.refresh();
  }

  refresh(): this {
    this.close();
    if (this.delayMs === 0) {
      // Immediates run before all other events, because `send.ts` shares one among the applications of a Node process.
      this.event = world.schedule(world.now, this.owner, () => this.fire(), 0);
    } else {
      // Node counts whole milliseconds, so its timers can fire early too.
      this.event = world.schedule(Math.floor(world.now) + this.delayMs + 0.4, this.owner, () => this.fire());
    }
    return this;
  }

  close(): void {
    if (this.event) {
      this.event.run = undefined;
    }
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  hasRef(): boolean {
    return true;
  }

  private fire(): void {
    if (this.repeats) {
      this.refresh();
    }
    this.runInAsyncScope(this.callback);
  }
}

const wallClockMs = (): number => Math.floor(epochMs + world.now);

/** Makes time and chance follow the world. Call it before the library is loaded. */
export function replaceGlobals(): void {
  replaceTimers();
  replaceClocks();
  replaceRandomSources();
  // Rows store these two. Their length decides where later rows fit, and that decides the order of equal due times.
  Object.defineProperty(process, 'pid', { value: 1 });
  require('node:os').hostname = () => 'simulation';
  syncBuiltinESMExports();
}

function replaceTimers(): void {
  const clampDelay = (ms: number): number => (ms >= 1 && ms < 2 ** 31 ? Math.trunc(ms) : 1);
  const clear = (timer?: Timer): void => timer?.close?.();
  const timers = {
    setTimeout: (run: Callback, ms: number, ...args: unknown[]) => new Timer(() => run(...args), clampDelay(ms)),
    setInterval: (run: Callback, ms: number, ...args: unknown[]) => new Timer(() => run(...args), clampDelay(ms), true),
    setImmediate: (run: Callback, ...args: unknown[]) => new Timer(() => run(...args), 0),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate: clear,
  };
  Object.assign(globalThis, timers);
  Object.assign(require('node:timers'), timers);
  Object.assign(require('node:timers/promises'), {
    setImmediate: (value: unknown) => new Promise((resolve) => setImmediate(resolve, value)),
    setTimeout: abortableSleep,
  });
  AbortSignal.timeout = (ms) => {
    const controller = new AbortController();
    setTimeout(() => controller.abort(new DOMException('The operation timed out.', 'TimeoutError')), ms);
    return controller.signal;
  };
}

function abortableSleep(ms: number, value: unknown, { signal }: { signal?: AbortSignal } = {}): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    }, ms);
    function abort(): void {
      clearTimeout(timer);
      reject(new DOMException('The operation was aborted.', 'AbortError'));
    }
    if (signal?.aborted) {
      abort();
    } else {
      signal?.addEventListener('abort', abort, { once: true });
    }
  });
}

function replaceClocks(): void {
  globalThis.Date = new Proxy(real.Date, {
    construct: (target, args, subclass) =>
      Reflect.construct(target, args.length > 0 ? args : [wallClockMs()], subclass),
    get: (target, name) => (name === 'now' ? wallClockMs : Reflect.get(target, name)),
  });
  performance.now = () => world.now - world.current.startedAt + loadingMs;
  process.uptime = () => performance.now() / 1_000;
}

function replaceRandomSources(): void {
  // Nest's `uid` keeps random numbers in stock, which would carry over to the next seed. Its ids decide nothing.
  const realRandom = Math.random;
  Math.random = () => (isCalledByUid() ? realRandom() : world.random.next());

  Object.assign(require('node:crypto'), {
    randomFillSync: fillRandomly,
    randomBytes: (size: number) => fillRandomly(Buffer.alloc(size)),
    randomUUID: () => withDashes(`${randomHex(12)}4${randomHex(3)}8${randomHex(15)}`),
    randomInt: (first: number, second?: number) =>
      second === undefined ? world.random.below(first) : first + world.random.below(second - first),
  });

  // `uuid` keeps a stock of random bytes too, and the time of its last id.
  const uuid = require('uuid') as typeof import('uuid');
  const v7 = (options?: object): string => {
    if (options) {
      return uuid.v7({ random: fillRandomly(Buffer.alloc(16)), ...options });
    }
    const time = wallClockMs().toString(16).padStart(12, '0');
    const count = (world.createdIds++).toString(16).padStart(7, '0');
    return withDashes(`${time}70008${count}${randomHex(8)}`);
  };
  require.cache[require.resolve('uuid')]!.exports = { ...uuid, v7 };
}

function isCalledByUid(): boolean {
  return /node_modules[\\/]uid[\\/]/.test(new Error().stack ?? '');
}

function fillRandomly<Bytes extends Uint8Array>(bytes: Bytes): Bytes {
  bytes.set(bytes.map(() => world.random.below(256)));
  return bytes;
}

const randomHex = (length: number): string => fillRandomly(Buffer.alloc(length)).toString('hex').slice(0, length);

const withDashes = (hex: string): string => hex.replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
