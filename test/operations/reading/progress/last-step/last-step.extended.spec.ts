// oxlint-disable jest/expect-expect -- runImports has the assertions
import { testWithPgBouncer } from '../../../../support/servers/pgbouncer';
import { runImports } from './last-step';

/** Seven processes start, and up to three leases expire one after another. */
const timeoutMs = 400_000;

testWithPgBouncer(
  'each last step runs once and none early, behind PgBouncer and with restricted roles',
  () => runImports({ rounds: 1, isPooled: true }),
  timeoutMs,
);
