import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateSchemaFiles } from '../../../scripts/open-api/build-schemas';

// If this fails, run `npm run build:openapi`.
test('the OpenAPI schemas of both APIs match their types', () => {
  const generated = generateSchemaFiles();

  const stored = Object.keys(generated).map((path) => [path, readFileSync(join(__dirname, '../../..', path), 'utf8')]);
  expect(stored).toHaveLength(2);
  expect(Object.fromEntries(stored)).toEqual(generated);
});
