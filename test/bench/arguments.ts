import { parseArgs } from 'node:util';
import type { Run } from './part';
import { everydayRates } from './parts/everyday';
import { parts, publishedParts } from './parts/parts';
import { type SetUp, setUps } from './parts/set-ups';
import { peerNames } from './parts/shops';
import { lastRelease } from '../support/releases/checkout';

export interface Arguments extends Pick<Run, 'kinds' | 'rates' | 'setUps' | 'peers' | 'against'> {
  /** Names of the parts to run. */
  readonly names: readonly string[];
  readonly quick: boolean;
  /** Overrides the number of rounds of each part. */
  readonly rounds: number | undefined;
  /** A folder for CPU profiles. */
  readonly profile?: string;
  readonly json: boolean;
  readonly docs: boolean;
  /** Comma-separated files with earlier results to show instead of running the bench. */
  readonly from: string | undefined;
  readonly help: boolean;
}

/** @throws Error that names the invalid argument and the accepted values */
export function readArguments(args: readonly string[]): Arguments {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string' },
      quick: { type: 'boolean', default: false },
      rounds: { type: 'string' },
      kinds: { type: 'string' },
      rates: { type: 'string' },
      'set-ups': { type: 'string' },
      peers: { type: 'string' },
      against: { type: 'string', default: lastRelease },
      profile: { type: 'string' },
      json: { type: 'boolean', default: false },
      docs: { type: 'boolean', default: false },
      from: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  const { only, rounds, kinds, rates, 'set-ups': ways, peers, against, from, ...others } = values;
  const known = (only === undefined && values.docs ? publishedParts : parts).map(({ name }) => name);
  if (rounds !== undefined && !/^[1-9]\d{0,2}$/.test(rounds)) {
    throw new Error(`--rounds must be a whole number from 1 to 999; got ${JSON.stringify(rounds)}. Choose one.`);
  }
  return {
    ...others,
    names: chosen('only', only, known),
    kinds: chosen('kinds', kinds, ['webhooks', 'handlers'] as const),
    rates: chosen('rates', rates, everydayRates),
    setUps: chosen('set-ups', ways, Object.keys(setUps) as SetUp[]),
    peers: peers === 'none' ? [] : chosen('peers', peers, peerNames),
    rounds: rounds === undefined ? undefined : Number(rounds),
    against: against === 'none' ? undefined : against,
    from,
  };
}

/** The values in a comma-separated list. Default: all. */
function chosen<T extends string | number>(
  option: string,
  list: string | undefined,
  known: readonly T[],
): readonly T[] {
  if (list === undefined) return known;
  return list.split(',').map((name) => {
    const value = known.find((each) => String(each) === name);
    if (value === undefined) {
      throw new Error(`--${option}: unknown value "${name}". Known values: ${known.join(', ')}.`);
    }
    return value;
  });
}

export const usage = (): string => `Usage: npm run bench -- [options]

Measures handlers, webhooks and the queue, on a new PostgreSQL server or the one in BENCH_DATABASE_URL, where it creates and drops databases
named bench_…. Lists the ratios with their goals. The exit code is 1 only if a part could not run.

  --quick          fewer deliveries and rounds
  --only a,b       only these parts
  --rounds n       runs per contender
  --profile dir    write a CPU profile of each contender's processes into this folder
  --json           print the result as JSON
  --docs           write the page of results; without --only, run the parts that it shows
  --from a,b       show the results of earlier runs in .data/bench-results instead of running

For the parts that compare whole applications, such as everyday, recorders and idle:
  --kinds a,b      webhooks, handlers
  --rates a,b      ${everydayRates.join(', ')}
  --set-ups a,b    ${Object.keys(setUps).join(', ')}
  --peers a,b      ${peerNames.join(', ')}; or none
  --against x      the libraries to measure as "before": a release, by default ${lastRelease}; the .data/bench of a checkout; or none.
                   The part webhooks takes it too

Parts:
${parts.map(({ name, about }) => `  ${name.padEnd(16)} ${about}`).join('\n')}
`;
