// Jest's module loader, with less work for each test file. Most files load the same 2,000 modules, and Jest would read
// each of them again, look up its modification time, and match it against the coverage patterns.
const path = require('node:path');
const { default: Runtime } = require('jest-runtime');

/** Tests write and load files elsewhere, but nothing in these folders changes during a run. */
const stableFolders = ['node_modules', 'libs', 'migrations'].map((name) => path.join(__dirname, '../..', name, '/'));
const isStable = (file) => stableFolders.some((folder) => file.startsWith(folder));

/** The text of the stable files that this worker has read, by path. */
const stableSources = new Map();
/** Their compiled code, by project, module format and path. */
const stableModules = new Map();

/** The files that one test file has read, backed by those of earlier test files. */
class SharedSources extends Map {
  get(file) {
    return super.get(file) ?? stableSources.get(file);
  }

  set(file, text) {
    if (isStable(file)) stableSources.set(file, text);
    return super.set(file, text);
  }
}

/** Makes a transformer reuse the results of earlier test files. Projects differ in what they count for coverage. */
function shareModules(transformer, project) {
  const transform = transformer.transform.bind(transformer);
  transformer.transform = (file, options, source) => {
    if (!isStable(file)) return transform(file, options, source);
    const key = `${project} ${options.supportsStaticESM} ${file}`;
    if (!stableModules.has(key)) stableModules.set(key, transform(file, options, source));
    return stableModules.get(key);
  };
}

module.exports = class extends Runtime {
  #environment;

  constructor(config, environment, resolver, transformer, sources, coverageOptions, testPath, globalConfig) {
    const isWatching = globalConfig.watch || globalConfig.watchAll;
    if (!isWatching) shareModules(transformer, config.displayName?.name);
    const allSources = isWatching ? sources : new SharedSources(sources);
    super(config, environment, resolver, transformer, allSources, coverageOptions, testPath, globalConfig);
    this.#environment = environment;
  }

  /** The counters are plain JSON. Jest's general copy of them takes over 100 ms. */
  getAllCoverageInfoCopy() {
    const counters = this.#environment.global['__coverage__'];
    return counters && JSON.parse(JSON.stringify(counters));
  }
};
