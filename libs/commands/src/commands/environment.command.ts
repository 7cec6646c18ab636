import { read, readEnvironment, setEnvironment } from '../../../operations/src';
import { type EnvironmentName, environmentNames, QueueSeam } from '../../../queue/src';
import type { Flags } from '../base/flags';
import { OperationsCommand } from '../base/operations-command';
import { actorFlag, actorName, jsonFlag } from '../base/shared-flags';
import { printJson, printLines } from '../output';

const environmentFlags = { ...actorFlag, ...jsonFlag };

const environmentTexts: Readonly<Record<EnvironmentName | 'undecided', string>> = {
  production: 'The tables belong to production, so only processes with NODE_ENV=production may send.',
  development: 'The tables are set to development, so any process may send.',
  undecided: 'The tables are not marked, so any process may send.',
};

/** `environment`: shows or sets whose tables these are. */
export class EnvironmentCommand extends OperationsCommand {
  protected readonly usage = 'environment [name]';
  protected readonly description = 'Show whose tables these are, or set them to production or development';
  protected readonly flags = environmentFlags;

  protected async perform([given]: string[], flags: Flags<typeof environmentFlags>): Promise<void> {
    const name = given === undefined ? undefined : read.choice(given, 'environment', environmentNames);
    const seam = await this.checkedProvider(QueueSeam);
    if (name === undefined) {
      const environment = await seam.database.read((run) => readEnvironment(run, seam.schema));
      return flags.json ? printJson({ environment }) : printLines(environmentTexts[environment ?? 'undecided']);
    }
    const change = await setEnvironment(seam, name, { actor: actorName(flags) });
    if (flags.json) return printJson(change);
    printLines(environmentTexts[name], `Deleted reports of stopped processes: ${change.deletedReports}.`);
    if (!change.paused) return;
    printLines(
      'All channels are paused, because the waiting deliveries may be for real customers. Cancel those, and then run: npx nest-deliveries resume --all',
    );
  }
}
