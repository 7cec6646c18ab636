// Preload this to run as on a machine without PostgreSQL. scripts/postgres/programs.ts then finds no server.
const fs = require('node:fs');

fs.realpathSync = new Proxy(fs.realpathSync, {
  apply(original, self, args) {
    if (String(args[0]).endsWith('bin/postgres')) throw new Error('PostgreSQL is hidden');
    return Reflect.apply(original, self, args);
  },
});
