import {
  codeOf,
  DatabaseUnreachableError,
  type Obstacle,
  passwordProblemOf,
  refusalOf,
  tlsProblemOf,
} from '../../../../queue/src';

/** Returns an error's message, or its code if the message is empty, as for a host with several addresses. */
export const errorMessage = (error: unknown): string => (error as Error | undefined)?.message || codeOf(error);

/** Common connection errors that are not refusals of a login, by their code, each with its explanation and remedy. */
const knownConnectionErrors: readonly (Obstacle & { readonly code: RegExp })[] = [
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

const generalAdvice = 'Check the URL, that the server runs, and that its firewall admits this machine.';
const wakeUpAdvice = 'If it must wake up first, add ?connect_timeout=30 to the URL.';

/** Explains why the first connection failed. The messages of the driver name hosts and roles, but no passwords. */
export function connectionProblem(error: unknown): Obstacle {
  const known = tlsProblemOf(error) ?? passwordProblemOf(error);
  if (known) return known;
  const refusal = refusalOf(error);
  if (refusal) return { problem: `${refusal.reason.problem}: ${refusal.message}.`, action: refusal.reason.action };
  const { problem, action } = knownConnectionErrors.find(({ code }) => code.test(codeOf(error))) ?? {};
  if (error instanceof DatabaseUnreachableError) {
    return { problem: 'PostgreSQL cannot be reached: no response.', action: `${generalAdvice} ${wakeUpAdvice}` };
  }
  const reason = errorMessage(error).replace(/\.$/, '');
  return {
    problem: `${problem ?? 'PostgreSQL cannot be reached'}: ${reason}.`,
    action: action ?? generalAdvice,
  };
}
