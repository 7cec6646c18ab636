/** The part of a `PrismaClient` that the tests use. */
export type AnyPrisma = any;

/**
 * The class `PrismaClient` as `prisma generate` writes it, for a model `Account` with the columns `id` and `handle`.
 * The command itself is a large download.
 *
 * @param load `require` of the folder with the packages
 * @param compiler the name of the query compiler in this version
 */
export function prismaClientClass(load: (name: string) => any, compiler = 'query_compiler_small_bg'): AnyPrisma {
  const path = `@prisma/client/runtime/${compiler}.postgresql`;
  const field = (name: string) => ({ name, kind: 'scalar', type: 'String' });
  return load('@prisma/client/runtime/client').getPrismaClient({
    clientVersion: '',
    engineVersion: '',
    activeProvider: 'postgresql',
    previewFeatures: [],
    inlineSchema: `
      datasource db {
        provider = "postgresql"
        url      = "postgres://unused"
      }
      model Account {
        id     String @id @default(dbgenerated()) @db.Uuid
        handle String
        @@map("account")
      }`,
    runtimeDataModel: {
      models: { Account: { dbName: 'account', fields: [field('id'), field('handle')] } },
      enums: {},
      types: {},
    },
    parameterizationSchema: { strings: [], graph: 'A'.repeat(16) },
    compilerWasm: {
      importName: `./${compiler}.js`,
      getRuntime: async () => load(`${path}.js`),
      getQueryCompilerWasmModule: async () =>
        // The types of Node don't declare it.
        new (globalThis as any).WebAssembly.Module(Buffer.from(load(`${path}.wasm-base64.js`).wasm, 'base64')),
    },
    // Version 6 also needs these.
    generator: { config: { engineType: 'client' } },
    inlineDatasources: {},
    datasourceNames: [],
    dirname: __dirname,
    relativePath: '',
    relativeEnvPaths: {},
  });
}

/**
 * Opens a client of {@link prismaClientClass}.
 *
 * @param max connections
 */
export function openPrisma(url: string, load: (name: string) => any, compiler?: string, max = 1): AnyPrisma {
  const Client = prismaClientClass(load, compiler);
  const { PrismaPg } = load('@prisma/adapter-pg');
  return new Client({ adapter: new PrismaPg({ connectionString: url, max }) });
}
