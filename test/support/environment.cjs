const { AsyncLocalStorage } = require('node:async_hooks');
const vm = require('node:vm');
const { TestEnvironment } = require('jest-environment-node');
const { measureCpu } = require('./cpu-times.cjs');
const { holdLog } = require('./held-log.cjs');
require('./optimize-late.cjs');

const servers = JSON.parse(process.env.TEST_PG_SERVERS);
const server = servers[process.env.JEST_WORKER_ID % servers.length];
process.env.TEST_PG_ADMIN_URL = server.url;

/**
 * The storages that the current test file has used. Before version 24, Node copies the value of every storage that was
 * ever used to each new promise. Left enabled, they would make each file of a worker slower than the previous one, and
 * keep its memory.
 */
const storages = new Set();
// oxlint-disable no-underscore-dangle -- Node's name. A wrapper around `run` would appear in the stacks that the library reads.
const enable = AsyncLocalStorage.prototype._enable;
AsyncLocalStorage.prototype._enable = function () {
  storages.add(this);
  enable.call(this);
};

/**
 * Compiled modules by path. Jest would compile about 1,500 again for each test file, but a script can run in any number
 * of contexts.
 */
const scripts = new Map();
const { compileFunction } = vm;
vm.compileFunction = (source, parameters, options) => {
  const { filename, parsingContext } = options ?? {};
  if (!parsingContext || source.startsWith('#!')) return compileFunction(source, parameters, options);
  if (scripts.get(filename)?.source !== source) {
    const script = new vm.Script(`(function (${parameters.join()}) {\n${source}\n})`, { filename, lineOffset: -1 });
    scripts.set(filename, { source, script });
  }
  return scripts.get(filename).script.runInContext(parsingContext);
};

/**
 * Jest's environment with an ordinary global object. By default, each read of a global such as `Promise` or `undefined`
 * passes through an interceptor in C++ and a Proxy, which V8 can't optimize.
 */
module.exports = class extends TestEnvironment {
  constructor(config, context) {
    const { createContext } = vm;
    vm.createContext = () => createContext(vm.constants.DONT_CONTEXTIFY);
    try {
      super(config, context);
    } finally {
      vm.createContext = createContext;
    }
    this.cpu = measureCpu(context.testPath, server.pid);
    this.global.process.env.TEST_CPU_LOG = this.cpu.serverLog;
    this.log = holdLog();
  }

  handleTestEvent({ name, test }) {
    if (name === 'test_done') this.log.end(test.errors.length > 0);
  }

  async teardown() {
    await super.teardown();
    for (const storage of storages) storage.disable();
    storages.clear();
    this.log.restore();
    this.cpu.end();
  }
};
