const { rcompare, satisfies } = require('semver');

const admits = ({ peerDependencies = {} }, { name, version }) =>
  !(name in peerDependencies) || satisfies(version, peerDependencies[name]);

/**
 * The newest release of each package that agrees with the peer ranges of those before it. npm never goes back to an
 * older release for that, and the packages of one family aren't always published together.
 *
 * @param {{ name: string; version: string; peerDependencies?: Record<string, string> }[][]} packages the releases of
 *   each
 * @returns {Record<string, string>} versions by name
 */
exports.chooseNewest = (packages) => {
  const chosen = [];
  for (const releases of packages) {
    const sorted = releases.toSorted((a, b) => rcompare(a.version, b.version));
    const fitting = sorted.find((each) => chosen.every((other) => admits(each, other) && admits(other, each)));
    // A peer range that lags behind must not keep a new release untested.
    chosen.push(fitting ?? sorted[0]);
  }
  return Object.fromEntries(chosen.map(({ name, version }) => [name, version]));
};
