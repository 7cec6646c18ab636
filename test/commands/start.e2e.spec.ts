// Most of a command's time goes into loading code. `npx nest-deliveries` has no application, so it needs few packages.
import { useApp } from '../support/fixture';
import { runTs } from '../support/ts-child';

const { database } = useApp({ database: 'shared' });

it('loads neither the optional packages of an application nor the libraries of channels and pages', async () => {
  const env = { DATABASE_URL: database.url, NODE_DEBUG: 'module' };

  const { code, stderr } = await runTs('libs/commands/src/bin.ts', { args: ['stats'], env });

  const files = Array.from(stderr.matchAll(/: load "([^"]+)"/g), ([, file]) => file!);
  const isLoaded = (folder: string): boolean => files.some((file) => file.includes(`/${folder}/`));
  expect(code).toBe(0);
  expect(['node_modules/pg', 'libs/operations'].filter(isLoaded)).toHaveLength(2);
  const packages = ['typeorm', '@nestjs/swagger', '@nestjs/schedule', '@opentelemetry/api', 'undici', 'handlebars'];
  expect(packages.filter((name) => isLoaded(`node_modules/${name}`))).toEqual([]);
  expect(['libs/webhooks', 'libs/email', 'libs/admin', 'libs/pages'].filter(isLoaded)).toEqual([]);
});
