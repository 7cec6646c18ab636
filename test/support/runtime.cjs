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

/** What the imports of stable files have resolved to, by Jest's method, importing file and request. */
const stableImports = { resolveCjs: new Map(), getCjsMockModule: new Map() };

/** Makes Jest reuse the paths that earlier test files have resolved. Neither method depends on `jest.mock`. */
function shareImports(resolution) {
  for (const [method, byFile] of Object.entries(stableImports)) {
    const resolve = resolution[method].bind(resolution);
    resolution[method] = (file, request) => {
      if (!byFile.has(file)) byFile.set(file, isStable(file) ? new Map() : undefined);
      const paths = byFile.get(file);
      if (!paths) return resolve(file, request);
      if (!paths.has(request)) paths.set(request, resolve(file, request));
      return paths.get(request);
    };
  }
}

/** The positions of the counters that this worker has reported above zero, by source file. */
const reportedCounters = new Map();

/** Notes which statements, functions and branches of a source file ran, and returns whether any of them is new. */
function noteCoverage(file, { s: statements, f: functions, b: branches }) {
  const before = reportedCounters.get(file);
  const reached = new Set(before);
  const counts = [statements, functions, branches].map(Object.values).flat(2);
  for (const [position, count] of counts.entries()) if (count > 0) reached.add(position);
  reportedCounters.set(file, reached);
  return reached.size !== before?.size;
}

module.exports = class extends Runtime {
  #environment;
  #isWatching;
  #defaultOptions;

  constructor(config, environment, resolver, transformer, sources, coverageOptions, testPath, globalConfig) {
    const isWatching = globalConfig.watch || globalConfig.watchAll;
    if (!isWatching) shareModules(transformer, config.displayName?.name);
    const allSources = isWatching ? sources : new SharedSources(sources);
    super(config, environment, resolver, transformer, allSources, coverageOptions, testPath, globalConfig);
    if (!isWatching) shareImports(this.cjsLoader.resolution);
    this.#environment = environment;
    this.#isWatching = isWatching;
  }

  // oxlint-disable no-underscore-dangle -- Jest's name
  /** Jest would merge the same options again for each module. */
  _getFullTransformationOptions(options) {
    if (options) return super._getFullTransformationOptions(options);
    return (this.#defaultOptions ??= super._getFullTransformationOptions());
  }

  /**
   * Reports only the source files in which this test file reached something new, because copying and merging the others
   * is slow. So a count in the report may be too low, but it is zero only if the code never ran.
   */
  getAllCoverageInfoCopy() {
    const all = Object.entries(this.#environment.global['__coverage__'] ?? {});
    const news = all.filter(([file, counters]) => this.#isWatching || noteCoverage(file, counters));
    // The counters are plain JSON. Jest's general copy of them takes over 100 ms.
    return JSON.parse(JSON.stringify(Object.fromEntries(news)));
  }
};
