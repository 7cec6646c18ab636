import { releases } from './checkout';

const commits: string[] = Object.values(releases);
const withoutOption = commits.slice(0, commits.indexOf(releases['2.0.0']) + 1);
const isWithoutOption = withoutOption.some((commit) => require.resolve('nest-deliveries').includes(commit));

/** The options with which a handler's tenants share its keys. Up to 2.0.0, they always did, and `keys` was refused. */
export const sharedKeys = isWithoutOption ? {} : ({ keys: 'shared' } as const);
