// oxlint-disable jest/expect-expect -- runImports has the assertions
import { testWithPgBouncer } from '../../../queue/pooler/pgbouncer';
import { runImports } from './last-step';

testWithPgBouncer('each last step runs once and none early, behind PgBouncer and with restricted roles', () =>
  runImports({ rounds: 1, isPooled: true }),
);
