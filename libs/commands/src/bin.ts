// `npx nest-deliveries`: the command line without an application. It only needs a database.
import { markStandaloneCommand } from '../../options/src';
import type * as Output from './output';
import type * as Standalone from './run-standalone';

markStandaloneCommand();
// These load the queue's library, which must see the mark.
const { reportFailure } = require('./output') as typeof Output;
const { runStandalone } = require('./run-standalone') as typeof Standalone;

runStandalone().catch(reportFailure);
