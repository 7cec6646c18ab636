/** An object that throws on any access. */
function revoked(target: object): unknown {
  const { proxy, revoke } = Proxy.revocable(target, {});
  revoke();
  return proxy;
}

/** An error that throws when the property is read. */
const errorWithoutA = (property: string): Error =>
  Object.defineProperty(new Error('hostile'), property, {
    get: () => {
      throw new TypeError(`no ${property} for you`);
    },
  });

function cyclic(): Error {
  const error = new Error('cyclic');
  return Object.assign(error, { cause: error, constructor: error });
}

const unprintable = {
  toString(): string {
    throw new Error('not text');
  },
};

/** Values that a channel may throw. Each function creates a new one. */
export const hostileErrors: Readonly<Record<string, () => unknown>> = {
  null: () => null,
  undefined: () => undefined,
  'a symbol': () => Symbol('hostile'),
  'a function': () => () => undefined,
  'an object without a prototype': () => Object.create(null) as unknown,
  'an error whose message throws': () => errorWithoutA('message'),
  'an error whose name throws': () => errorWithoutA('name'),
  'an error whose code throws': () => errorWithoutA('code'),
  'an error whose constructor throws': () => errorWithoutA('constructor'),
  'an error whose cause throws': () => Object.assign(errorWithoutA('cause'), { message: 'fetch failed' }),
  'an error whose class has no text for a name': () =>
    Object.assign(new Error(), { constructor: { name: unprintable } }),
  'a frozen error': () => Object.freeze(new Error('frozen')),
  'an error that is its own cause': cyclic,
  'an error with a code that looks like one of PostgreSQL': () => Object.assign(new Error(), { code: '23505' }),
  'a revoked proxy': () => revoked(new Error('gone')),
};

/** Values that a channel may return instead of an outcome. Each function creates a new one. */
export const hostileOutcomes: Readonly<Record<string, () => unknown>> = {
  nothing: () => undefined,
  null: () => null,
  text: () => 'succeeded',
  'an unknown type': () => ({ type: 'delivered' }),
  'a type that throws': () => Object.defineProperty({}, 'type', { get: () => unprintable.toString() }),
  'a revoked proxy': () => revoked({}),
  'a kind that is no text': () => ({ type: 'retry', kind: unprintable }),
  'a kind that is a symbol': () => ({ type: 'retry', kind: Symbol('hostile') }),
  'a wait that is a revoked proxy': () => ({ type: 'retry', kind: '503', retryAfter: revoked([]) }),
  'a wait of unreadable parts': () => ({ type: 'retry', kind: '503', retryAfter: [unprintable] }),
  'a wait that has no end': () => ({ type: 'retry', kind: '503', retryAfter: Infinity }),
  'a promise that rejects with null': () => ({ then: (_: unknown, reject: (reason: null) => void) => reject(null) }),
  'a promise whose then throws': () => ({ then: () => unprintable.toString() }),
};
