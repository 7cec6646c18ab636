import { codeOf, DatabaseUnreachableError, type Obstacle, passwordProblemOf, tlsProblemOf } from '../../../queue/src';

/** Returns an error's message, or its code if the message is empty, as for a host with several addresses. */
export const errorMessage = (error: unknown): string => (error as Error | undefined)?.message || codeOf(error);

/** Common connection errors by their code, each with its explanation and remedy. */
const knownConnectionErrors: readonly (Obstacle & { readonly code: RegExp })[] = [
  {
    code: /^28/,
    problem: 'PostgreSQL rejects the login',
    action: 'Correct the user or the password. In a URL, encode special characters: # is %23.',
  },
  { code: /^3D000$/, problem: 'The database does not exist', action: 'Correct its name in the URL, or create it.' },
  {
    code: /^53300$/,
    problem: 'PostgreSQL has no free connection',
    action: 'Lower the pool sizes, raise max_connections, or use a pooler.',
  },
  {
    code: /^(ENOTFOUND|EAI_AGAIN)$/,
    problem: 'The host name is unknown',
    action: 'Correct it in the URL. If it has only an IPv6 address, this machine needs IPv6.',
  },
];

/** Explains why the first connection failed. The messages of the driver name hosts and roles, but no passwords. */
export function connectionProblem(error: unknown): Obstacle {
  const known = tlsProblemOf(error) ?? passwordProblemOf(error);
  if (known) return known;
  const { problem, action } = knownConnectionErrors.find(({ code }) => code.test(codeOf(error))) ?? {};
  const reason = error instanceof DatabaseUnreachableError ? 'no response' : errorMessage(error).replace(/\.$/, '');
  return {
    problem: `${problem ?? 'PostgreSQL cannot be reached'}: ${reason}.`,
    action: action ?? 'Check the URL, that the server runs, and that its firewall admits this machine.',
  };
}
