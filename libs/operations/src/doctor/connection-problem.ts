import { codeOf, DatabaseUnreachableError, type Obstacle, passwordProblemOf, tlsProblemOf } from '../../../queue/src';

/** The message of an error. That of a host with several addresses is empty. */
export const messageOf = (error: unknown): string => (error as Error | undefined)?.message || codeOf(error);

const actions: readonly (readonly [code: RegExp, problem: string, action: string])[] = [
  [
    /^28/,
    'PostgreSQL rejects the login',
    'Correct the user or the password. In a URL, encode special characters: # is %23.',
  ],
  [/^3D000$/, 'The database does not exist', 'Correct its name in the URL, or create it.'],
  [/^53300$/, 'PostgreSQL has no free connection', 'Lower the pool sizes, raise max_connections, or use a pooler.'],
  [
    /^(ENOTFOUND|EAI_AGAIN)$/,
    'The host name is unknown',
    'Correct it in the URL. If it has only an IPv6 address, this machine needs IPv6.',
  ],
];

/** Explains why the first connection failed. The messages of the driver name hosts and roles, but no passwords. */
export function connectionProblem(error: unknown): Obstacle {
  const known = tlsProblemOf(error) ?? passwordProblemOf(error);
  if (known) return known;
  const [, problem, action] = actions.find(([code]) => code.test(codeOf(error))) ?? [];
  const reason = error instanceof DatabaseUnreachableError ? 'no response' : messageOf(error).replace(/\.$/, '');
  return {
    problem: `${problem ?? 'PostgreSQL cannot be reached'}: ${reason}.`,
    action: action ?? 'Check the URL, that the server runs, and that its firewall admits this machine.',
  };
}
