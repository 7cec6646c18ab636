/**
 * A mock on which every unknown member is a function, as those of jest-mock-extended. With `isDeep`, the members and
 * results of those functions are such mocks too.
 */
export function autoMock(given: object, isDeep = false): any {
  return new Proxy(given as Record<PropertyKey, unknown>, {
    get(target, key) {
      if (key in target || key === 'then' || typeof key === 'symbol') return target[key];
      target[key] = isDeep ? autoMock(() => autoMock({}, true), true) : () => undefined;
      return target[key];
    },
  });
}
