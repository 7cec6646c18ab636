import * as cancels from './cancel-rules';
import * as fairness from './fairness-rules';
import * as progress from './progress-rules';
import * as safety from './safety-rules';

/** Every export of these files is a rule, and needs a fault in `planted-faults.ts`. */
export const rules = { ...safety, ...fairness, ...progress, ...cancels };

export type RuleName = keyof typeof rules;
