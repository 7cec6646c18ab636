import { DeliveriesOptionsError } from '../../core/errors';
import type { SqlRunner } from '../connections/named-sql';
import { missingGrants, type Rights } from './missing-grants';

/** Rights without which a part of a process's configuration can't work. */
export interface RequiredRights extends Rights {
  /** That part, as the error names it, such as `EmailQueue`. */
  readonly purpose: string;
}

/** Rights that a library requires of a process that sends one of its channels. */
export interface ChannelRights extends RequiredRights {
  readonly isNeededBy: (channel: { readonly name: string; readonly instance: object }) => boolean;
}

/** The rights with which the `Pacer` keeps a rate limit. Only clean-up needs `DELETE`. */
export const rateLimitRights: Rights = { tables: { webhook_paces: 'SELECT, INSERT, UPDATE' } };

/**
 * Checks in one statement that the connected role has all required rights.
 *
 * @param schema the schema's name, not quoted
 * @throws DeliveriesOptionsError with the statements that grant the missing ones
 */
export async function requireRights(
  run: SqlRunner,
  schema: string,
  required: readonly RequiredRights[],
): Promise<void> {
  const missing = await missingGrants(run, schema, unionOf(required));
  if (missing.length === 0) return;
  const lacking = required.filter(({ tables, functions }) =>
    missing.some(({ name }) => Object.hasOwn(tables, name) || functions?.includes(name)),
  );
  const purposes = [...new Set(lacking.map(({ purpose }) => purpose))];
  const [row] = await run<{ role: string }>('SELECT current_user::text AS role');
  throw new DeliveriesOptionsError(
    `The database role "${row!.role}" lacks rights that ${new Intl.ListFormat('en').format(purposes)} ${purposes.length > 1 ? 'need' : 'needs'}. ` +
      `Let the owner of the tables run: ${missing.map(({ grant }) => grant).join(' ')} ` +
      '"npx nest-deliveries grants <role>" prints all rights. If this process should only record, set workers: 0.',
  );
}

function unionOf(required: readonly Rights[]): Rights {
  const tables: Record<string, string> = {};
  for (const [table, privileges] of required.flatMap((rights) => Object.entries(rights.tables))) {
    const earlier = tables[table]?.split(', ') ?? [];
    tables[table] = [...new Set([...earlier, ...privileges.split(', ')])].join(', ');
  }
  return { tables, functions: required.flatMap(({ functions = [] }) => functions) };
}
