// Finds processes that can't run on the newest tables. They accept newer tables, so nothing else would stop them.

/** The oldest release whose processes may run during and after a migration, and the version of its tables. */
export const oldestRelease = { name: '2.0.0', schemaVersion: 77 } as const;

/** The setting with which a session migrates although old processes seem to run. */
export const ignoreOldProcessesSetting = 'deliveries.ignore_old_processes';

const majorAndMinor = (release: string): string => `regexp_match(${release}, '^([0-9]+)[.]([0-9]+)')::integer[]`;

/** SQL condition: one release is older than another. Both are SQL expressions. */
export const isOlderRelease = (release: string, other: string): string =>
  `${majorAndMinor(release)} < ${majorAndMinor(other)}`;

/** Selects `problem`, a sentence that names each live process of an older release. Without one, it selects no row. */
export const oldProcessesSql = (quoted: string): string => `
SELECT format('Processes of nest-deliveries before ${oldestRelease.name} are running: %s.', string_agg(
         format('%s on %s (pid %s, release %s, counts as running until %s)', application, host, pid, library_version,
                to_char(live_until AT TIME ZONE 'UTC', 'HH24:MI:SS "UTC"')),
         '; ' ORDER BY application, host, pid)) AS problem
  FROM ${quoted}.delivery_processes
 WHERE stopped_at IS NULL AND live_until > clock_timestamp()
   AND ${isOlderRelease('library_version', `'${oldestRelease.name}'`)}
HAVING count(*) > 0`;

const refusalAdvice =
  'Stop them, and migrate again. If they were killed, wait until that time, or run "npx nest-deliveries migrate ' +
  `--ignore-old-processes". In SQL, first run "SET ${ignoreOldProcessesSetting} = on".`;

/** Throws an error with the code `55006` while a process of an older release is live. */
export const refuseOldProcesses = (quoted: string): string => `DO $old$
DECLARE problem text;
BEGIN
  IF to_regclass('${quoted}.delivery_processes') IS NULL
     OR nullif(current_setting('${ignoreOldProcessesSetting}', true), '')::boolean THEN
    RETURN;
  END IF;
  problem := (${oldProcessesSql(quoted)});
  IF problem IS NOT NULL THEN RAISE object_in_use USING MESSAGE = problem || ' ${refusalAdvice}'; END IF;
END $old$`;

/**
 * Selects a `warning` if the tables are too old for {@link oldestRelease}, and the library has other connections to the
 * database. Processes up to 1.0.0 don't report themselves. It is no refusal, because they may use another schema.
 */
export const otherConnectionsSql = (quoted: string): string => `
SELECT format('nest-deliveries has other connections to this database (pid %s). If a release before ${oldestRelease.name} uses them for schema ${quoted}, stop its processes.',
              string_agg(pid::text, ', ' ORDER BY pid)) AS warning
  FROM pg_stat_activity
 WHERE datname = current_database() AND pid <> pg_backend_pid() AND starts_with(application_name, 'nest-deliveries')
   AND (SELECT max(version) FROM ${quoted}.schema_migrations) < ${oldestRelease.schemaVersion}
HAVING count(*) > 0`;
