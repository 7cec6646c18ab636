import { testRoom } from './play';
import { longOnly } from '../../../../support/long-run';

testRoom([2, ...longOnly(1, 3, 4)], 40);
