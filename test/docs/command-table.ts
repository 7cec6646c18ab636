import { conditionNames } from '../../libs/operations/src';
import { runBin, runCommand } from '../support/operators/commands';
import { code } from './generated-table';

const url = 'postgres://localhost/unused';

/** Prints the help of `npx nest-deliveries`, and that of an application's own command line, which has further commands. */
const helpPrinters = [
  async (...args: string[]) => (await runBin([...args, '--help'], { DATABASE_URL: url })).stdout,
  async (...args: string[]) => (await runCommand([...args, '--help'], url)).stdout,
];

const filterFlags = conditionNames.map(
  (name) => `--${name.replaceAll(/[A-Z]/g, (first) => `-${first.toLowerCase()}`)}`,
);

/** The text above the table explains these. */
const commonFlags = ['--help', '--json', '--actor'];

/** The table of commands with its head, from their help. */
export async function commandCells(): Promise<string[][]> {
  const rows = new Map<string, string[]>();
  for (const helpOf of helpPrinters) {
    const listed = (await helpOf()).split('\nCommands:\n')[1]!;
    for (const [, name] of listed.matchAll(/^ {2}([a-z-]+)/gm)) {
      if (name !== 'help' && !rows.has(name!)) rows.set(name!, rowOf(await helpOf(name!)));
    }
  }
  return [['Command', 'What it does', 'Flags'], ...rows.values()];
}

function rowOf(help: string): string[] {
  const [usage, description] = help.split('\n\n').map((paragraph) => paragraph.replaceAll(/\s+/g, ' '));
  const command = usage!.replace('Usage: nest-deliveries ', '').replace(' [options]', '');
  const flags = [...help.matchAll(/^ {2}(?:-\w, )?(--[a-z-]+)/gm)].map(([, flag]) => flag!);
  const own = flags.filter((flag) => !commonFlags.includes(flag));
  const takesFilters = filterFlags.every((flag) => own.includes(flag));
  const named = own.filter((flag) => !(takesFilters && filterFlags.includes(flag))).map(code);
  return [code(command), description!, [...(takesFilters ? ['The filters'] : []), ...named].join(', ')];
}
