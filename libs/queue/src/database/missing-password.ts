import { propertyOf } from '../process/thrown';
import type { Obstacle } from './obstacles';

/** The explanation for operators when PostgreSQL asks for a password and none is configured. */
const missingPassword: Obstacle = {
  problem: 'PostgreSQL asks for a password, but the connection has none.',
  action: 'Add it to the URL, as in postgres://user:password@host/database, or set PGPASSWORD.',
};

/**
 * Returns an obstacle if a connection failed for lack of a password. The error of `pg` has no code, so this matches its
 * message, or our own that has replaced it.
 */
export function passwordProblemOf(error: unknown): Obstacle | undefined {
  const message = String(propertyOf(error, 'message'));
  const isMissing = message.includes('client password must be a') || message.startsWith(missingPassword.problem);
  return isMissing ? missingPassword : undefined;
}
