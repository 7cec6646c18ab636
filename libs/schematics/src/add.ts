// If `nest add` can't make an edit, it says what to add. It edits only the entry file that `nest start` runs, because
// other files that create an application may be scripts without handlers.
import { addModule, configuresModule } from './add-module';
import { addShutdownHooks } from './add-shutdown-hooks';
import { editFile, findSource, type Manifest, readManifest, type Rule, type Tree } from './project';
import { entryPath, rootModulePath } from './root-module';

/** The command-line options of `nest add nest-deliveries`. */
interface AddOptions {
  /** The application's source folder, which the Nest CLI sets. */
  readonly sourceRoot?: string;
  readonly skipInstall?: boolean;
  /** `-s`, the short form of `--skip-install`, which the Nest CLI passes on as it is. */
  readonly s?: boolean;
}

/** The database clients that `nest add` detects by their packages. The first one that is installed counts. */
const databaseClients: readonly { readonly packages: RegExp; readonly name: string }[] = [
  { packages: /^@nestjs\/typeorm$/, name: 'TypeORM' },
  { packages: /^@prisma\/(client|orm-postgres)$/, name: 'Prisma' },
  { packages: /^drizzle-orm$/, name: 'Drizzle' },
  { packages: /^@mikro-orm\//, name: 'MikroORM' },
  { packages: /^kysely$/, name: 'Kysely' },
  { packages: /^knex$/, name: 'Knex' },
  { packages: /^sequelize$/, name: 'Sequelize' },
  { packages: /^postgres$/, name: 'Postgres.js' },
];

/** The hint on enabling the dashboard that `nest add` prints. */
const dashboardHint = `For a dashboard that shows payloads and error messages outside production, add these options to forRoot:
  errorDetails: process.env.NODE_ENV !== 'production',
  admin: {
    guards: [YourAuthGuard],
    isOperator: ({ user }) => user.role === 'admin',
    canSeePayload: () => process.env.NODE_ENV !== 'production',
  },`;

/**
 * `nest add nest-deliveries`: installs the peer dependencies, adds the module to the root module, and enables shutdown
 * hooks.
 */
export function add({ sourceRoot = 'src', s, skipInstall = s }: AddOptions): Rule {
  return (tree, context) => {
    const { logger } = context;
    const manifest = readManifest(tree);
    const installed = Object.keys({ ...manifest.dependencies, ...manifest.devDependencies });
    const client = databaseClients.find(({ packages }) => installed.some((name) => packages.test(name)))?.name ?? 'pg';
    if (addPeers(tree, manifest)) {
      if (skipInstall) logger.info('Install the dependencies that were added to package.json.');
      else context.addTask(installTask);
    }

    const path = rootModulePath(tree, sourceRoot);
    const options = client === 'TypeORM' ? '' : '{ connection: process.env.DATABASE_URL }';
    const configured = findSource(tree, sourceRoot, configuresModule);
    const isAdded =
      configured === undefined && tree.exists(path) && editFile(tree, path, (text) => addModule(text, options));
    if (configured !== undefined) logger.info(`DeliveriesModule is already set up in ${configured}.`);
    else if (!isAdded) {
      logger.warn(
        `No module found in ${path}. Add DeliveriesModule.forRoot(${options}) to the imports of your root module.`,
      );
    }
    addShutdownHooks(tree, context, entryPath(tree, sourceRoot));
    if (options && configured === undefined) logger.info('Set DATABASE_URL to the URL of your PostgreSQL database.');
    logger.info(`Record events in your ${client} transactions with DeliveryRecorder.`);
    if (configured === undefined) logger.info(dashboardHint);
    logger.info('Create your first handler: npx nest generate --collection nest-deliveries handler <name>');
  };
}

/**
 * Adds the missing peer dependencies to package.json, in versions that fit the application.
 *
 * @returns whether it added any
 */
function addPeers(tree: Tree, manifest: Manifest): boolean {
  const nest = Number(/\d+/.exec(manifest.dependencies?.['@nestjs/core'] ?? '12')?.[0]);
  // Version 12 also runs with NestJS 11, but is an ES module, which the Jest of a NestJS 11 application can't load.
  const peers = { '@nestjs/schedule': nest < 12 ? '^6.0.0' : '^12.0.0', pg: '^8.11.0' };
  const addedPeers = addMissing('dependencies', peers);
  const addedTypes = addMissing('devDependencies', { '@types/pg': '^8.11.0' });
  if (!addedPeers && !addedTypes) return false;
  editFile(tree, 'package.json', (text) => `${JSON.stringify(manifest, null, /^[ \t]+/m.exec(text)?.[0] ?? 2)}\n`);
  return true;

  function addMissing(kind: 'dependencies' | 'devDependencies', packages: Record<string, string>): boolean {
    const present = { ...manifest.dependencies, ...manifest.devDependencies };
    const missing = Object.entries(packages).filter(([name]) => !(name in present));
    const all = [...Object.entries(manifest[kind] ?? {}), ...missing];
    manifest[kind] = Object.fromEntries(all.toSorted(([one], [other]) => one.localeCompare(other)));
    return missing.length > 0;
  }
}

/** The task that makes the CLI install dependencies, like `NodePackageInstallTask` of `@angular-devkit/schematics`. */
const installTask = { toConfiguration: () => ({ name: 'node-package', options: { command: 'install', quiet: true } }) };
