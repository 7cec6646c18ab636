import { kindOfThrown, type SourceProblem } from '../../../queue/src';
import { type BrokerProblem, BrokerUnavailableError } from '../errors';
import type { Broker } from './broker';

/** The text that operators read for each problem of a broker: its state, and what to do about it. */
const problemTexts: Readonly<Record<BrokerProblem, { readonly state: string; readonly action: string }>> = {
  unreachable: { state: 'is unreachable', action: 'Check that it runs, and that the url is correct.' },
  login_rejected: { state: 'rejects the login', action: 'Correct the credentials, or grant the user access.' },
  blocked: {
    state: 'blocks publishers',
    action: 'Free its memory or disk space, for example by consuming a long queue.',
  },
  no_exchange: { state: 'lacks the exchange', action: 'Declare the exchange, or correct the option exchange.' },
  no_jetstream: {
    state: 'has no JetStream',
    action: 'Enable JetStream for the server and the account, or restore its quorum.',
  },
};

/** Describes a broker's error for operators. It leaves out the error's message, which can contain a user name. */
export function describeProblem(
  { name, address }: Pick<Broker, 'name' | 'address'>,
  thrown: unknown,
): SourceProblem & { readonly problem: BrokerProblem } {
  const error = thrown instanceof BrokerUnavailableError ? thrown : { problem: 'unreachable' as const, cause: thrown };
  const problem = Object.hasOwn(problemTexts, error.problem) ? error.problem : 'unreachable';
  const { state, action } = problemTexts[problem];
  const kind = problem === 'unreachable' && error.cause !== undefined ? kindOfThrown(error.cause) : 'Error';
  return {
    problem,
    state: `${name} at ${address} ${state}${kind === 'Error' ? '' : ` (${kind})`}`,
    action,
  };
}
