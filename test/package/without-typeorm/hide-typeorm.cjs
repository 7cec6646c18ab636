// Preloaded with `node --require`, it makes TypeORM unresolvable, as if it were not installed.
const Module = require('node:module');

// oxlint-disable no-underscore-dangle -- Node's name for the replaceable hook of require()
const resolve = Module._resolveFilename;
Module._resolveFilename = function resolveOthers(request, ...rest) {
  if (/^(@nestjs\/)?typeorm(\/|$)/.test(request)) {
    throw Object.assign(new Error(`Cannot find module '${request}'`), { code: 'MODULE_NOT_FOUND' });
  }
  return resolve.call(this, request, ...rest);
};
