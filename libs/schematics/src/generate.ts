// The templates are ordinary TypeScript files, so the repository's compiler checks them.
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { editFile, loadNestSchematics, readManifest, type Rule } from './project';

/** The command-line options of `nest generate` for a channel or a handler. */
interface GenerateOptions {
  readonly name?: string;
  /** The target folder, relative to the source root. */
  readonly path?: string;
  /** Whether to create the files without a new folder. */
  readonly flat?: boolean;
  /** Whether to create a test file too. */
  readonly spec?: boolean;
  /** The application's source folder, which the Nest CLI sets. */
  readonly sourceRoot?: string;
}

/** Generates a channel and its test: `nest generate --collection nest-deliveries channel <name>`. */
export const channel = (options: GenerateOptions): Rule => generate('channel', options);

/** Generates a handler and its test: `nest generate --collection nest-deliveries handler <name>`. */
export const handler = (options: GenerateOptions): Rule => generate('handler', options);

/** Converts a kebab-case name to PascalCase. */
const pascalCase = (name: string): string =>
  name.replaceAll(/(?:^|-)([a-z0-9])/g, (_, letter: string) => letter.toUpperCase());

/** Creates a provider and its test from the templates, and adds it to the nearest module. */
function generate(
  type: 'channel' | 'handler',
  { name: given = '', path = '', flat, spec = true, sourceRoot = 'src' }: GenerateOptions,
): Rule {
  const name = given
    .slice(given.lastIndexOf('/') + 1)
    .replaceAll(/(?<=[a-z0-9])(?=[A-Z])|[_\s]+/g, '-')
    .toLowerCase()
    .replace(new RegExp(`[-.]${type}$`), '');
  if (!/^[a-z][a-z0-9-]*$/.test(name)) {
    throw new Error(
      `The name of a ${type} starts with a letter, and has only letters, digits and hyphens. Got "${given}".`,
    );
  }
  const className = pascalCase(name);
  return (tree, context) => {
    const isEsm = readManifest(tree).type === 'module';
    const folder = join('/', sourceRoot, path, dirname(given), flat ? '' : name);
    const write = (template: string, file: string): void => {
      const content = fillTemplate(readFileSync(join(findTemplateFolder(type), template), 'utf8'), name);
      tree.create(join(folder, file), isEsm ? content.replaceAll(/ from '(\.[^']+)'/g, " from '$1.js'") : content);
    };
    write(`example.${type}.ts`, `${name}.${type}.ts`);
    if (spec) write(`example.${type}.test.ts`, `${name}.${type}.spec.ts`);
    if (spec && !isEsm) {
      context.logger.info(
        'If Jest reports "Must use import to load ES Module", see "Jest and Vitest" in node_modules/nest-deliveries/docs/guide/testing.md.',
      );
    }

    const { ModuleDeclarator, ModuleFinder } = loadNestSchematics();
    const module = new ModuleFinder(tree).find({ name, path: folder });
    if (!module) {
      context.logger.warn(`No module found. Add ${className}${pascalCase(type)} to the providers of a module.`);
      return;
    }
    const options = { name, type, metadata: 'providers', path: folder, module, isEsm };
    editFile(tree, module, (text) => new ModuleDeclarator().declare(text, options));
  };
}

/**
 * Replaces the word "example" in a template with a kebab-case name, in the letter case that each place needs. It makes
 * one pass, since the name itself may contain the word.
 */
function fillTemplate(template: string, name: string): string {
  const className = pascalCase(name);
  const camelCaseName = name.charAt(0) + className.slice(1);
  const snakeCaseName = name.replaceAll('-', '_');
  return template.replaceAll(/EXAMPLE|Example|example_|(?<!\.)\bexample(?!\.com)/g, (word, index: number) => {
    if (word === 'EXAMPLE') return snakeCaseName.toUpperCase();
    if (word === 'Example') return className;
    if (word === 'example_') return `${snakeCaseName}_`;
    const startsIdentifier = /[A-Z]/.test(template.charAt(index + word.length));
    return startsIdentifier ? camelCaseName : name;
  });
}

/**
 * Finds the folder with the templates for a channel or a handler. It searches upwards, because the depth differs
 * between the sources and the published package.
 */
function findTemplateFolder(type: string, from = __dirname): string {
  const folder = join(from, 'templates', type);
  return existsSync(folder) ? folder : findTemplateFolder(type, dirname(from));
}
