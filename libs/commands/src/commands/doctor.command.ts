import { Injectable } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import { Doctor, type Finding } from '../../../operations/src';
import { DeliveriesCommand } from '../base/command';
import { findProvider } from '../base/operations-command';
import { exitCodes, print, printJson } from '../output';
import { printable } from '../../../options/src';
import type { Flags } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

/** `doctor`: checks the database, and says what is wrong and what to do. */
@Injectable()
export class DoctorCommand extends DeliveriesCommand {
  protected readonly usage = 'doctor';
  protected readonly description = 'Check the connection, the settings, the rights and the tables';
  protected readonly flags = jsonFlag;
  protected readonly helpFooter = 'It changes nothing. Exit codes: 0 no problem; 1 a problem; 2 wrong usage.';

  constructor(private readonly modules: ModuleRef) {
    super();
  }

  protected async perform(_args: string[], { json }: Flags<typeof jsonFlag>): Promise<void> {
    const findings = await findProvider(this.modules, Doctor).examine();
    const problems = findings.filter(({ status }) => status === 'problem').length;
    if (json) printJson({ ok: problems === 0, findings });
    else print(`${findings.map(formatFinding).join('')}\n${formatSummary(problems, findings)}\n`);
    if (problems > 0) process.exitCode = exitCodes.failed;
  }
}

/**
 * Returns the last line of `doctor`, which counts the problems and notes. A note about deliveries, such as an outage of
 * the relay, doesn't change the exit code, so the line repeats it.
 */
function formatSummary(problems: number, findings: readonly Finding[]): string {
  const warning = findings.find(({ status, topic }) => status === 'note' && topic === 'deliveries');
  if (problems === 0 && warning) return `Deliveries need attention: ${printable(warning.text)}`;
  const notes = findings.filter(({ status }) => status === 'note').length;
  const found = `${['No problems', '1 problem'][problems] ?? `${problems} problems`} found.`;
  return notes === 0 ? found : `${found} See the ${notes === 1 ? 'note' : `${notes} notes`} above.`;
}

/** Formats one finding of `doctor`: its status, topic and text, and what to do. */
function formatFinding({ status, topic, text, action }: Finding): string {
  const head = `${(status === 'problem' ? 'PROBLEM' : status).padEnd(9)}${topic.padEnd(12)}`;
  // SQL statements get a line each.
  const lines = [text, ...(action?.split(/(?<=;) /) ?? [])];
  return lines.map((line, index) => `${index === 0 ? head : ' '.repeat(head.length)}${printable(line)}\n`).join('');
}
