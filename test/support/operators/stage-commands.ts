import { Command, CommanderError } from 'commander';
import { DeliveriesError, InvalidRequestError } from 'nest-deliveries';
import { commands } from '../../../libs/commands/src/deliveries-command.module';
import { faultIn, type Reply } from './replies';
import type { Stage } from './stage';

export function programOf({ app }: Stage): Command {
  const program = new Command('nest-deliveries').exitOverride();
  for (const type of commands) app.get(type, { strict: false }).addTo(program);
  return program;
}

/** Runs a command in the stage's application; starting one for each of hundreds would take minutes. */
export async function run(stage: Stage, ...args: string[]): Promise<Reply> {
  let text = '';
  let failure: unknown;
  const spies = [process.stdout, process.stderr].map((stream) =>
    jest.spyOn(stream, 'write').mockImplementation((written) => Boolean((text += String(written)))),
  );
  // A command prints every error alike, so the test looks at what was thrown.
  const command = commands.map((type) => stage.app.get(type, { strict: false })).find(({ name }) => name === args[0]);
  const performer = command as unknown as { perform(...given: unknown[]): Promise<void> };
  const perform = performer.perform.bind(performer);
  const spy = jest
    .spyOn(performer, 'perform')
    .mockImplementation((...given) => perform(...given).catch((error: unknown) => Promise.reject((failure = error))));
  try {
    await programOf(stage).parseAsync(args, { from: 'user' });
  } catch (error) {
    failure = error;
  } finally {
    for (const each of [...spies, spy]) each.mockRestore();
    process.exitCode = undefined;
  }
  const isUsage = failure instanceof InvalidRequestError || failure instanceof CommanderError;
  const status = failure === undefined ? 200 : isUsage ? 400 : failure instanceof DeliveriesError ? 409 : 500;
  if (status === 500) stage.logged.push(text);
  const hasControl = /[^\P{Cc}\n]|[\u202a-\u202e]/u.test(text);
  return { status, text, fault: faultIn(text) ?? (hasControl ? 'the output has a control character' : undefined) };
}
