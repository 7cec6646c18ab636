// `npx nest-deliveries`: the command line without an application. It only needs a database.
import { reportFailure } from './output';
import { runStandalone } from './run-standalone';

runStandalone().catch(reportFailure);
