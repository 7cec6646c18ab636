// Runs this repository's specs with the NestJS of the application in the folder TEST_PEERS.
const config = require('../../../../jest.config.cjs');

const installed = `${process.env.TEST_PEERS}/node_modules`;
const nest = 'common|config|core|platform-express|platform-fastify|schedule|swagger|terminus|testing|typeorm';
const peers = `@nestjs/(?:${nest})|@willsoto/nestjs-prometheus|express|fastify|prom-client|reflect-metadata|rxjs|typeorm`;

module.exports = {
  ...config,
  rootDir: config.projects[0].rootDir,
  reporters: ['default'],
  projects: config.projects.map((project) => ({
    ...project,
    moduleNameMapper: {
      ...project.moduleNameMapper,
      [`^((?:${peers})(?:/.*)?)$`]: `${installed}/$1`,
      '^pg$': require.resolve('pg'),
    },
    transformIgnorePatterns: [...project.transformIgnorePatterns, installed],
  })),
};
