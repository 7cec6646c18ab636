// npm runs this as `prepublishOnly` before it publishes the working tree, but not before it publishes a tarball.
console.error(
  'This would publish files that no test has seen. Run "npm run release:check", and publish the tarball that it ' +
    'leaves in .data/release. See .github/RELEASING.md.',
);
process.exit(1);
