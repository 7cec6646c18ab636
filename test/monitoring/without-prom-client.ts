// Simulates an installation without optional packages. Import it before any module that may load them.
import Module from 'node:module';

const missing = ['prom-client', '@prometheus-io/client', '@willsoto/nestjs-prometheus', '@nestjs/terminus'];
type Resolve = (this: unknown, request: string, ...rest: unknown[]) => string;
const modules = Module as unknown as { _resolveFilename: Resolve };
// oxlint-disable no-underscore-dangle -- Node's name for the replaceable hook of require()
const resolve = modules._resolveFilename;
modules._resolveFilename = function withoutOptional(request, ...rest) {
  if (!missing.includes(request)) return resolve.call(this, request, ...rest);
  throw Object.assign(new Error(`Cannot find module '${request}'`), { code: 'MODULE_NOT_FOUND' });
};
