/**
 * A shell script that starts PostgreSQL, waits until the parent process ends, and cleans up.
 *
 * Its standard input is a pipe that only the parent holds open. The kernel closes the pipe when the parent ends for any
 * reason, even SIGKILL, and `read` returns. The script prints `port <number>` when the server is ready, or the log if
 * it can't start.
 */
export const watchdog = `
temporary=$1 folder=$2 port=$3 options=$4
data=$folder/data
log=$temporary/log

trap '' TERM # "nest start --watch" sends it to every descendant.
trap '' PIPE # The process may have ended before it reads the answer.
exec 3>&1 >>"$log" 2>&1
fail() {
  cat "$log" >&3
  rm -rf "$temporary"
  exit 1
}

# When two processes create the same folder, the slower one uses the data of the other.
if [ ! -d "$data" ]; then
  new=$folder/new.$$
  initdb -D "$new" -U postgres -A trust -E UTF8 --locale=C --no-sync >/dev/null || fail
  if [ -d "$data" ]; then rm -rf "$new"; else mv "$new" "$data"; fi
fi

until pg_ctl start --silent --timeout=600 -D "$data" -l "$log" -o "-p $port $options"; do
  grep -q 'Address already in use' "$log" || fail
  : >"$log"
  port=$((port + 1))
done
echo "port $port" >&3

read -r how
# pg_ctl has detached the server, so no parent learns its CPU time. test/support/cpu-times.cjs reads it from this log.
if [ -f "$TEST_CPU_LOG" ]; then
  pid=$(head -n 1 "$data/postmaster.pid")
  grep -hs -e "^$pid " -e ") . $pid " /proc/[0-9]*/stat >>"$TEST_CPU_LOG"
fi
pg_ctl stop --silent --timeout=15 -D "$data" -m "\${how:-fast}" || pg_ctl stop --silent -D "$data" -m immediate
rm -rf "$temporary"
`;
