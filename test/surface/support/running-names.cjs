// Prints the commands, flags, routes, metrics and error codes of the built package in the working directory, as JSON. It finds them
// through the entry points and needs no database, so it works with every release and wherever the source files are.
const { writeSync } = require('node:fs');
const { createRequire } = require('node:module');
// oxlint-disable-next-line typescript/unbound-method -- the functions of node:path don't use this
const { join, posix, resolve, sep } = require('node:path');

const load = createRequire(resolve('package.json'));
load('reflect-metadata');
const manifest = load('./package.json');
const { Module, RequestMethod } = load('@nestjs/common');
const { MetadataScanner } = load('@nestjs/core');
const { DeliveriesModule, DeliveryChannel } = load('nest-deliveries');

const entryPoints = Object.keys(manifest.exports)
  .filter((path) => manifest.exports[path].types)
  .map((path) => load(posix.join(manifest.name, path)));

function routesOf(server, { controllers = [] }) {
  return controllers.flatMap((controller) =>
    new MetadataScanner().getAllMethodNames(controller.prototype).flatMap((name) => {
      const handler = controller.prototype[name];
      const method = RequestMethod[Reflect.getMetadata('method', handler)];
      if (method === undefined) return [];
      const [bases, paths] = [controller, handler].map((each) => [Reflect.getMetadata('path', each)].flat());
      return bases.flatMap((base) =>
        paths.map((path) => `route ${server} ${posix.join('/', base, path).replace(/(?<=.)\/$/, '')} ${method}`),
      );
    }),
  );
}

function routes() {
  const guards = [{ canActivate: () => false }];
  const access = { guards, tenantOf: () => 'acme' };
  const { WebhooksModule } = load('nest-deliveries/webhooks');
  const portal = manifest.exports['./webhook-portal'] && load('nest-deliveries/webhook-portal').WebhookPortalModule;
  const all = (server, module) => [module, ...(module.imports ?? [])].flatMap((each) => routesOf(server, each));
  return [
    ...all('admin', DeliveriesModule.forRoot({ admin: { guards, isOperator: () => true } })),
    ...all('tenant-api', WebhooksModule.forRoot({ eventTypes: {}, api: access })),
    ...(portal ? all('portal', portal.forRoot({ session: access })) : []),
  ];
}

/** Resolves to the program of commander when `start` is about to parse the arguments. The command never runs. */
function programOf(start) {
  return new Promise((resolveProgram) => {
    const copies = [load('commander')];
    for (const file of Object.keys(require.cache)) {
      if (file.endsWith(join('node_modules', 'commander', 'index.js'))) copies.push(require.cache[file].exports);
    }
    for (const { Command } of copies) {
      Command.prototype.parseAsync = function capture() {
        resolveProgram(this);
        return new Promise(() => undefined);
      };
    }
    start();
  });
}

/** Includes hidden commands and flags, which `--help` leaves out. */
function commandsOf(command, path) {
  const flags = command.options.flatMap(({ long, short, flags: usage }) =>
    [long, short].filter(Boolean).map((flag) => [`flag ${path} ${flag}`, ...(usage.match(/[<[].*/) ?? [])].join(': ')),
  );
  const given = command.registeredArguments.map((each) => (each.required ? `<${each.name()}>` : `[${each.name()}]`));
  const below = command.commands.flatMap((each) =>
    [each.name(), ...each.aliases()].flatMap((name) => commandsOf(each, `${path} ${name}`)),
  );
  return [`command ${path}${given.length > 0 ? `: ${given.join(' ')}` : ''}`, ...flags, ...below];
}

/** Those of an application with a channel, and the further flags of `npx nest-deliveries`. */
async function commands() {
  const { DeliveriesCommandModule, runCommands } = load('nest-deliveries/commands');
  class Channel {
    deliveries() {}
    send() {}
  }
  DeliveryChannel({ name: 'channel', maxAge: '1d' })(Channel);
  class Application {
    name = 'application';
  }
  const imports = [
    load('@nestjs/typeorm').TypeOrmModule.forRoot({ type: 'postgres', manualInitialization: true }),
    load('@nestjs/schedule').ScheduleModule.forRoot(),
    DeliveriesModule.forRoot(),
    DeliveriesCommandModule.forRoot(),
  ];
  Module({ imports, providers: [Channel] })(Application);
  const programs = [await programOf(() => runCommands(Application))];
  if (manifest.bin) programs.push(await programOf(() => load(resolve(Object.values(manifest.bin)[0]))));
  return programs.flatMap((program) => commandsOf(program, 'nest-deliveries'));
}

function addedBy(addToMetric) {
  const added = [];
  addToMetric({ add: (metric) => added.push(metric) }, {});
  return added;
}

const metrics = () =>
  Object.entries(require.cache)
    .filter(([file]) => file.startsWith(resolve('build') + sep))
    .flatMap(([, { exports }]) => {
      // Releases up to 1.3.0 have the second name.
      const addToGauge = exports.addToBrokerDownGauge ?? exports.addToMetric;
      if (addToGauge) return addedBy(addToGauge);
      if (exports.SituationGauge) return addedBy((added) => new exports.SituationGauge(added, {}).onModuleInit());
      if (exports.SenderLog) return [new exports.SenderLog([]).metric];
      const Added = exports.HandlerMetric ?? exports.SenderCounts;
      return exports.metricDefinitions ?? exports.handlerMetrics ?? (Added ? [new Added([])] : []);
    })
    .map(({ name, type }) => `metric ${name}: ${type}`);

/** Codes that a class passes to its base class aren't part of its type. */
const errorCodes = () =>
  entryPoints
    .flatMap((exported) => Object.values(exported))
    .filter((each) => each?.prototype instanceof Error)
    .flatMap((type) =>
      [...String(type).matchAll(/(?:code = |super\(\s*)'([A-Z][A-Z_]+)'/g)].map(
        ([, code]) => `error ${code}: ${type.name}`,
      ),
    );

void commands().then((found) => {
  writeSync(1, JSON.stringify([...found, ...routes(), ...metrics(), ...errorCodes()]));
  process.exit(0);
});
