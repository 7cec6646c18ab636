import { propertyOf } from '../process/thrown';
import type { Obstacle } from './obstacles';

const missingPassword: Obstacle = {
  problem: 'PostgreSQL asks for a password, but the connection has none.',
  action: 'Add it to the URL, as in postgres://user:password@host/database, or set PGPASSWORD.',
};

/** Recognizes the error of `pg`, which has no code, also after its message was replaced with these words. */
export function passwordProblemOf(error: unknown): Obstacle | undefined {
  const message = String(propertyOf(error, 'message'));
  const isMissing = message.includes('client password must be a') || message.startsWith(missingPassword.problem);
  return isMissing ? missingPassword : undefined;
}
