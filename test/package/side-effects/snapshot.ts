import { EventEmitter } from 'node:events';

/** Values by their place, such as `pg.defaults.max`. Two snapshots are compared by identity. */
export type Snapshot = Map<string, unknown>;

/** Reads descriptors, because some getters of Node load modules that set further globals. */
function membersOf(place: string, owner: object): [string, unknown][] {
  return Reflect.ownKeys(owner).map((key) => {
    const { value, get } = Reflect.getOwnPropertyDescriptor(owner, key)! as { value?: unknown; get?: unknown };
    return [`${place}.${String(key)}`, get ?? value];
  });
}

/** The members of a module, and those of its classes and their prototypes. */
function classesOf(place: string, owner: object): [string, unknown][] {
  const members = membersOf(place, owner);
  return members.concat(
    members.flatMap(([name, value]) =>
      typeof value === 'function' && value.prototype
        ? [...membersOf(name, value), ...membersOf(`${name}.prototype`, value.prototype)]
        : [],
    ),
  );
}

const listenersOf = (place: string, emitter: EventEmitter): [string, unknown][] =>
  emitter
    .eventNames()
    .flatMap((name) =>
      emitter.rawListeners(name).map((each, at): [string, unknown] => [`${place}.on(${String(name)})[${at}]`, each]),
    )
    .concat([[`${place}.getMaxListeners()`, emitter.getMaxListeners()]]);

/**
 * Node turns a global from a getter into a value on first use. Those of `fetch` stay untouched, since they install its
 * dispatcher.
 */
export function loadLazyGlobals(): void {
  const ofFetch = /^(FormData|Headers|Request|Response|MessageEvent|WebSocket|CloseEvent|ErrorEvent|EventSource)$/;
  for (const name of Object.getOwnPropertyNames(globalThis)) {
    if (!ofFetch.test(name) && !name.endsWith('Storage')) Reflect.get(globalThis, name);
  }
}

/** All that an application shares with a library. */
export function takeSnapshot(): Snapshot {
  const [pg, typeorm, handlebars, nest] = ['pg', 'typeorm', 'handlebars', '@nestjs/common'].map((name) =>
    require(name),
  );
  const [http, https, net, dns, tls] = ['http', 'https', 'net', 'dns', 'tls'].map((name) => require(name));
  const exported = (owner: object): object => ({ ...owner });
  const plain = {
    console,
    JSON,
    Math,
    Reflect,
    process,
    'process.env': process.env,
    'pg.defaults': pg.defaults,
    'pg.types': pg.types,
    'http.globalAgent.options': http.globalAgent.options,
    'https.globalAgent.options': https.globalAgent.options,
    'util.inspect.defaultOptions': require('node:util').inspect.defaultOptions,
    Handlebars: handlebars,
    'Handlebars.helpers': handlebars.helpers,
    'Handlebars.partials': handlebars.partials,
    'Handlebars.decorators': handlebars.decorators,
    'Handlebars.Utils': handlebars.Utils,
    'Handlebars.logger': handlebars.logger,
    'Handlebars.Compiler.prototype': handlebars.Compiler.prototype,
    'Handlebars.JavaScriptCompiler.prototype': handlebars.JavaScriptCompiler.prototype,
    Logger: nest.Logger,
    'Logger.prototype': nest.Logger.prototype,
    settings: {
      globalAgents: http.globalAgent,
      secureGlobalAgent: https.globalAgent,
      maxListeners: EventEmitter.defaultMaxListeners,
      autoSelectFamily: net.getDefaultAutoSelectFamily(),
      dns: `${dns.getDefaultResultOrder()} ${dns.getServers()}`,
      tls: `${tls.DEFAULT_MIN_VERSION} ${tls.DEFAULT_MAX_VERSION} ${tls.DEFAULT_CIPHERS}`,
      exitCode: process.exitCode,
    },
    'pg.types.parser': Object.fromEntries(
      Object.entries(pg.types.builtins).map(([name, oid]) => [name, pg.types.getTypeParser(oid)]),
    ),
    metrics: Object.fromEntries(
      require('prom-client')
        .register.getMetricsAsArray()
        .map((metric: { name: string }) => [metric.name, metric]),
    ),
    'typeorm.metadata': Object.fromEntries(
      Object.entries<unknown[]>(typeorm.getMetadataArgsStorage()).map(([name, list]) => [name, list.length]),
    ),
  };
  const withClasses = {
    globalThis,
    http,
    https,
    net,
    tls,
    dns,
    pg,
    typeorm: exported(typeorm),
    events: { EventEmitter },
  };
  return new Map([
    ...Object.entries(plain).flatMap(([place, owner]) => membersOf(place, owner)),
    ...Object.entries(withClasses).flatMap(([place, owner]) => classesOf(place, owner)),
    ...listenersOf('process', process),
    ...listenersOf('process.stdout', process.stdout),
    ...listenersOf('process.stderr', process.stderr),
  ]);
}

export function differences(before: Snapshot, after: Snapshot): string[] {
  const places = new Set([...before.keys(), ...after.keys()]);
  return [...places]
    .filter((at) => before.has(at) !== after.has(at) || !Object.is(before.get(at), after.get(at)))
    .toSorted();
}
