// Builds the package when another project installs it from a git URL, for which npm runs `prepare` but not `prepack`.
// npm also runs `prepare` for `npm ci` and `npm pack` in this repository, which don't need this build.
import { realpathSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const root = realpathSync(fileURLToPath(new URL('..', import.meta.url)));
/** The project in which the user ran npm. */
const project = process.env.npm_config_local_prefix;

if (project === undefined || realpathSync(project) !== root) await import('./build-package.mjs');
