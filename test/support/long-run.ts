// CI runs each rule once, and the long run adds the cross products. jest.config.cjs gives the long run every spec that
// imports this file, so such a spec needs no long file beside it.

/** Whether this is `npm run test:long`. */
export const isLongRun = Boolean(process.env.TEST_LONG);

/** Further rows for a table, which CI leaves out: `it.each([1, ...longOnly(2, 3)])`. */
export const longOnly = <const Row>(...rows: Row[]): Row[] => (isLongRun ? rows : []);

/** The first rows of a table in CI, and all of them in the long run. */
export const firstInCi = <Row>(rows: readonly Row[], count = 1): readonly Row[] =>
  isLongRun ? rows : rows.slice(0, count);

/** Declares a test that CI skips. */
export const longTest: jest.It = isLongRun ? test : test.skip;
