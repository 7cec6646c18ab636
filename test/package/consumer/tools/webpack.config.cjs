// Bundles all packages. NestJS and Terminus load their optional packages in ways that need an exception; nest-deliveries gets none.
const isMissingInNest = (request, context) => {
  if (request.startsWith('.') || !context.includes('/node_modules/@nestjs/')) return false;
  try {
    require.resolve(request, { paths: [context] });
    return false;
  } catch {
    return true;
  }
};

module.exports = (options, webpack) => ({
  ...options,
  externals: [],
  // Terminus has a dynamic `require`, which would bundle its types and source maps.
  module: { rules: [...options.module.rules, { test: /\.(d\.ts|js\.map)$/, type: 'asset/source' }] },
  plugins: [new webpack.IgnorePlugin({ checkResource: isMissingInNest })],
});
