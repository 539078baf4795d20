# The shell in which a page's blocks run. It is PID 1 of its own namespace, so every process ends with it.
set -e -o pipefail
[ $$ -eq 1 ] || { echo "session.sh must run in its own PID namespace" >&2; exit 1; }
ip link set lo up
broker_log=$PWD/.brokers.log
: >"$broker_log"

# await DESCRIPTION COMMAND...: polls for up to 60 s.
await() {
  for _ in $(seq 600); do
    if "${@:2}"; then return; fi
    sleep 0.1
  done
  echo "timed out waiting for $1"
  exit 1
}

no_brokers() { ! grep -qsx ottla /proc/[0-9]*/comm; }
are_ready() { [ "$(grep -c ' INFO ready ' "$broker_log")" -ge "$1" ]; }

stop_brokers() {
  kill -TERM -1 2>/dev/null || true
  await "the brokers to stop" no_brokers
  if grep 'panicked at' "$broker_log"; then exit 1; fi
}

# start_brokers COUNT COMMAND...
start_brokers() {
  stop_brokers
  : >"$broker_log"
  "${@:2}" >>"$broker_log" 2>&1 &
  await "$1 ready broker(s)" are_ready "$1"
}

trap 'if grep "panicked at" "$broker_log"; then exit 1; fi' EXIT
