import { loadNestSchematics } from './project';

/** Returns the name under which a file imports this package's `DeliveriesModule`, if it does. */
function importedName(content: string): string | undefined {
  const found =
    /^import\s*\{[^}]*?\bDeliveriesModule\b(?:\s+as\s+(\w+))?[^}]*\}\s*from\s*['"]nest-deliveries['"]/m.exec(content);
  return found ? (found[1] ?? 'DeliveriesModule') : undefined;
}

/** Whether a source file already calls `forRoot` or `forRootAsync` of this package's `DeliveriesModule`. */
export function configuresModule(content: string): boolean {
  const name = importedName(content);
  return name !== undefined && new RegExp(`\\b${name}\\s*\\.forRoot`).test(content);
}

/**
 * Adds `DeliveriesModule.forRoot` to the imports of a module, and imports the class if necessary.
 *
 * @returns the changed source text, or undefined if the file has no `@Module`
 */
export function addModule(content: string, options: string): string | undefined {
  const imported = importedName(content);
  // An application that delivers goods may have its own module of this name.
  const isTaken = /\bDeliveriesModule\b/.test(content);
  const name = imported ?? (isTaken ? 'NestDeliveriesModule' : 'DeliveriesModule');
  const { MetadataManager } = loadNestSchematics();
  const changed = new MetadataManager(content).insert('imports', `${name}.forRoot(${options})`);
  if (!changed || changed === content) return undefined;
  if (imported) return changed;
  const last = [...changed.matchAll(/^import [^;]*? from ['"][^'"]+['"];?$/gm)].at(-1);
  const end = last ? last.index + last[0].length : 0;
  const specifier = isTaken ? `DeliveriesModule as ${name}` : name;
  return `${changed.slice(0, end)}\nimport { ${specifier} } from 'nest-deliveries';${changed.slice(end)}`;
}
