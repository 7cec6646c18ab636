import { Injectable } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import { grantsScript, InvalidRequestError, QueueSchema } from '../../../queue/src';
import { DeliveriesCommand, type OneArgument } from '../base/command';
import type { Flags } from '../base/flags';
import { findProvider } from '../base/operations-command';
import { print } from '../output';

/** PostgreSQL cuts longer names, so that the rights could go to another role. */
const maxRoleBytes = 63;

const grantsFlags = { '--records-only': 'for a process that only records, and may not read or change deliveries' };

/** `grants`: prints the SQL that gives a role the rights that an application needs. */
@Injectable()
export class GrantsCommand extends DeliveriesCommand {
  protected readonly usage = 'grants <role>';
  protected readonly description = 'Print the GRANT statements for the role of an application';
  protected readonly flags = grantsFlags;
  protected readonly helpFooter = 'It needs no database. Let the owner of the tables run its output after "migrate".';

  constructor(private readonly modules: ModuleRef) {
    super();
  }

  protected async perform([role]: OneArgument, { recordsOnly = false }: Flags<typeof grantsFlags>): Promise<void> {
    // A line break would end the comment around an optional statement.
    if (!/^\P{Cc}+$/u.test(role) || Buffer.byteLength(role) > maxRoleBytes) {
      throw new InvalidRequestError('role', `must have 1 to ${maxRoleBytes} bytes, and no control characters`);
    }
    // PostgreSQL takes this name for PUBLIC even in quotes.
    if (role === 'public') throw new InvalidRequestError('role', 'must name one role, but "public" means all roles');
    print(grantsScript(findProvider(this.modules, QueueSchema).name, role, recordsOnly));
  }
}
