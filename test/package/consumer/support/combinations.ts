import packageJson from '../../../../package.json';
import { lowest } from '../../../support/lowest-version';
import type { Combination } from './make-application';

const { devDependencies } = packageJson;

/** The modules of an application that sends webhooks and monitors them: no mailer, jose, command line or OpenAPI. */
const names = [
  '@nestjs/common',
  '@nestjs/core',
  '@nestjs/platform-express',
  '@nestjs/schedule',
  '@nestjs/terminus',
  '@nestjs/typeorm',
  '@types/node',
  '@types/pg',
  '@willsoto/nestjs-prometheus',
  'pg',
  'prom-client',
  'reflect-metadata',
  'rxjs',
  'typeorm',
] as const;

/** The versions of this repository. */
export const nest12 = (modules: Combination['modules']): Combination => ({
  name: `nest-12-${modules}`,
  modules,
  versions: Object.fromEntries(names.map((name) => [name, devDependencies[name]])),
  locked: true,
});

/**
 * The peer ranges of package.json. Change them here, too, after `peers.long.spec.ts` and `nest-10.long.spec.ts` have
 * passed with them.
 */
export const testedPeers = {
  '@nats-io/jetstream': '>=3.0.0',
  '@nats-io/transport-node': '>=3.0.0',
  '@nestjs-modules/mailer': '>=1.9.1',
  '@nestjs/common': '^10.0.0 || ^11.0.1 || ^12.0.0',
  '@nestjs/core': '^10.0.0 || ^11.0.1 || ^12.0.0',
  '@nestjs/mail': '>=0.0.1',
  '@nestjs/schedule': '^3.0.0 || ^4.0.0 || ^5.0.0 || ^6.0.0 || ^12.0.0',
  '@nestjs/swagger': '>=7.0.0',
  '@opentelemetry/api': '>=1.0.0',
  '@prometheus-io/client': '>=0.16.0',
  amqplib: '>=0.10.0',
  'class-transformer': '>=0.5.1',
  jose: '>=4.15.0',
  nodemailer: '>=6.9.0',
  pg: '^8.11.0',
  'prom-client': '>=14.0.0',
  rxjs: '^7.1.0',
  typeorm: '^0.3.20 || ^1.0.0',
  'typeorm-transactional': '>=0.1.1',
};

/**
 * Each peer at its lowest version beside NestJS 11, which `@nestjs/mail` needs. `nest-10.long.spec.ts` has the lower
 * ones.
 */
export const lowestOf11: Readonly<Record<string, string>> = {
  ...Object.fromEntries(Object.entries(testedPeers).map(([name, range]) => [name, lowest(range)])),
  '@nestjs-modules/mailer': '1.11.0',
  '@nestjs/common': '11.0.1',
  '@nestjs/core': '11.0.1',
  // Earlier versions can no longer be installed.
  '@nestjs/mail': '1.0.1',
  '@nestjs/schedule': '5.0.0',
  '@nestjs/swagger': '11.0.0',
  nodemailer: '6.10.0',
};

/** Those versions, with a compiler of that time that doesn't support `exports`. */
export const oldest: Combination = {
  name: 'nest-11-commonjs',
  modules: 'commonjs',
  versions: {
    ...lowestOf11,
    '@nestjs/platform-express': '11.0.1',
    '@nestjs/terminus': '11.0.0',
    '@nestjs/typeorm': '11.0.3',
    '@types/node': devDependencies['@types/node'],
    '@willsoto/nestjs-prometheus': devDependencies['@willsoto/nestjs-prometheus'],
    // The mailer needs it but doesn't declare it.
    lodash: devDependencies.lodash,
    // PrometheusModule needs it.
    'prom-client': '15.0.0',
    'reflect-metadata': devDependencies['reflect-metadata'],
    // `@nestjs/typeorm` needs it.
    rxjs: '7.2.0',
    typescript: '5.9.3',
  },
  locked: false,
  compilerOptions: { module: 'commonjs', moduleResolution: 'node10', esModuleInterop: true },
};
