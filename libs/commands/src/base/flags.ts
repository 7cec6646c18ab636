import type { Command } from 'commander';

/** A flag with a default value. */
interface FlagSettings {
  readonly help: string;
  readonly byDefault?: string;
}

/** The flags of a command, in the order of its help: `{ '--limit <number>': 'maximum number' }`. */
export type FlagTable = Readonly<Record<`--${string}`, string | FlagSettings>>;

type CamelCase<Text extends string> = Text extends `${infer Head}-${infer Rest}`
  ? `${Head}${Capitalize<CamelCase<Rest>>}`
  : Text;

/** The name under which commander returns a flag: `startIn` for `--start-in <duration>`, `cleanUp` for `--no-clean-up`. */
type FlagName<Syntax> = Syntax extends `--${infer Name} <${string}>`
  ? CamelCase<Name>
  : Syntax extends `--no-${infer Name}`
    ? CamelCase<Name>
    : Syntax extends `--${infer Name}`
      ? CamelCase<Name>
      : never;

type FlagValue<Syntax> = Syntax extends `${string}...>` ? string[] : Syntax extends `${string}>` ? string : boolean;

/** The parsed flags of a table. Numbers and durations are still text, which the services validate. */
export type Flags<Table extends FlagTable> = {
  readonly [Syntax in keyof Table as FlagName<Syntax>]?: FlagValue<Syntax>;
};

/** Declares the flags of a table to commander. */
export function addFlags(command: Command, table: FlagTable): void {
  for (const [syntax, entry] of Object.entries(table)) {
    const { help, byDefault }: FlagSettings = typeof entry === 'string' ? { help: entry } : entry;
    command.option(syntax, help, byDefault);
  }
}

/** Passes a flag's text as a number or a duration. The services parse such text, although their types don't offer that. */
export const parsedByService = (text: string | undefined): number | undefined => text as unknown as number | undefined;
