// The transformer of jest.config.cjs: SWC, preceded by Istanbul's counters under `--coverage`. They are added to the TypeScript instead of
// SWC's output, whose decorator helpers contain additional branches. V8's own coverage ignores missing `else` branches and unused defaults.
const { hash } = require('node:crypto');
const { readFileSync } = require('node:fs');
const { createTransformer } = require('@swc/jest');

const withCounters = (text, file) =>
  require('istanbul-lib-instrument')
    .createInstrumenter({
      esModules: true,
      compact: false,
      parserPlugins: ['typescript', 'decorators-legacy'],
      // Keeps the line numbers in stack traces.
      generatorOpts: { retainLines: true },
    })
    .instrumentSync(text, file);

module.exports = {
  createTransformer(options) {
    const swc = createTransformer(options);
    const compiler = JSON.stringify([require('@swc/core').version, options, readFileSync(__filename, 'utf8')]);
    return {
      canInstrument: true,
      // SWC's own key includes the project's configuration, so each project would compile everything again.
      getCacheKey: (text, file, { instrument }) => hash('sha1', `${compiler}${instrument}${file}${text}`),
      process: (text, file, jest) => swc.process(jest.instrument ? withCounters(text, file) : text, file, jest),
    };
  },
};
