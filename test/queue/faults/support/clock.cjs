// Preloaded with `node --require`, it adds `setClock(ms)`, which changes the process's clock. Like a real clock change, it doesn't affect
// timers and `performance.now()`.
let ahead = 0;
const Real = Date;
const now = () => Real.now() + ahead;

globalThis.setClock = (ms) => {
  ahead = ms - Real.now();
};
globalThis.Date = new Proxy(Real, {
  construct: (target, given, newTarget) => Reflect.construct(target, given.length === 0 ? [now()] : given, newTarget),
  apply: () => new Real(now()).toString(),
  get: (target, name) => (name === 'now' ? now : Reflect.get(target, name)),
});
