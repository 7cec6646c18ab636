// Runs on the code of a release. It prints the version of that release's schema, and the worker functions that it calls.
import { join } from 'node:path';
import { currentVersion } from 'nest-deliveries/migrations';
import { checkout, type Release } from './checkout';

const folder = checkout(process.argv[2] as Release);
const { functionNameOf } = require(join(folder, 'libs/queue/src/database/pooled-statements'));
const { frequentStatements } = require(join(folder, 'test/queue/pooler/frequent-statements'));

const schema = '"deliveries"';
const statements: [name: string, text: string][] = frequentStatements(schema);
const names = statements.map(([name, text]) => functionNameOf(schema, name, text));
process.stdout.write(JSON.stringify({ version: currentVersion, names }));
