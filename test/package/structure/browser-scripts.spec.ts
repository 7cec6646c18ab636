import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { browserScripts, generateModule } from '../../../scripts/build-browser';

// If this fails, run `npm run build:browser`.
test.each(Object.entries(browserScripts))('%s matches its sources', (path, name) => {
  expect(readFileSync(join(__dirname, '../../..', path), 'utf8')).toBe(generateModule(name));
});
