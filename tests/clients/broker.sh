# Starts and stops the broker for a client suite. Every run script sources this file and supports three modes:
#   run              starts $OTTLA_BIN (default target/release/ottla) on a free loopback port with a fresh directory
#   run kafka        starts Apache Kafka instead; KAFKA_VERSION selects the release
#   run HOST:PORT    uses a broker that is already running
# Sets $broker to the address and $work to a scratch directory. Brokers started here are stopped when the script exits.
# restart_broker kills the broker with SIGKILL and restarts it with the same port and directory.
# NODES=3 starts a three-node cluster: $broker is the first node, and the suites' topics have three replicas.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[1]}")" && pwd)
root=$(cd "$here/../../.." && pwd)
suite=$(basename "$here")
work=${CARGO_TARGET_DIR:-$root/target}/clients/$suite
mkdir -p "$work"
exec 8>"$work/lock" && flock 8 # concurrent runs of a suite would share a build directory
broker= broker_dir= broker_settings=() broker_pids=()
export NODES=${NODES:-1}

# start_broker [HOST:PORT|kafka] [key=value...]: the key=value pairs override the default configuration.
start_broker() {
  local mode=$1
  shift
  case $mode in
    "" ) ;;
    kafka)
      export SETTLE_MS=400 # Kafka acknowledges topic creation before its metadata has the topic
      broker_dir=$work/kafka.$$
      rm -rf "$broker_dir"
      trap 'stop_broker' EXIT
      trap 'exit 143' TERM INT
      if [ "$NODES" -gt 1 ]; then set -- default.replication.factor=3 min.insync.replicas=2 "$@"; fi
      broker=$(cd "$root" && cargo xtask oracle start "$broker_dir" --nodes "$NODES" --heap 512m "$@" 8>&-)
      return ;;
    *) broker=$mode; return ;;
  esac
  binary=${OTTLA_BIN:-$root/target/release/ottla}
  [ -x "$binary" ] || { echo "$suite: no broker at $binary; build it: cargo build --release" >&2; exit 1; }
  broker_dir=$work/ottla.$$
  rm -rf "$broker_dir"
  mkdir -p "$broker_dir"
  broker_settings=("$@")
  # All of 127/8 is loopback, so each node of a cluster gets its own address and can use Kafka's default ports.
  subnet=127.$((2 + $$ % 250)).$((RANDOM % 256))
  if [ "$NODES" -gt 1 ]; then broker=$subnet.1:9092; else broker=127.0.0.1:$(free_port); fi
  trap 'stop_broker' EXIT
  trap 'exit 143' TERM INT
  local node
  for node in $(seq "$NODES"); do launch_broker "$node"; done # launch all first: no node is ready without a quorum
  for node in $(seq "$NODES"); do await_broker "$node"; done
}

launch_broker() { # NODE
  local node=$1 listeners=PLAINTEXT://$broker voters pair arguments=()
  if [ "$NODES" -gt 1 ]; then
    listeners=PLAINTEXT://$subnet.$node:9092,CONTROLLER://$subnet.$node:9093
    voters=$(seq "$NODES" | sed "s/.*/&@$subnet.&:9093/" | paste -sd,)
    arguments=(--set "node.id=$node" --set process.roles=broker,controller --set controller.listener.names=CONTROLLER
      --set "controller.quorum.voters=$voters")
  fi
  arguments+=(--set "listeners=$listeners" --set "log.dirs=$broker_dir/$node" --set ottla.http.listener=none)
  for pair in "${broker_settings[@]}"; do arguments+=(--set "$pair"); done
  : >>"$broker_dir/out.$node.log"
  env -u OTTLA_BIN "$binary" "${arguments[@]}" >>"$broker_dir/out.$node.log" 2>&1 8>&- &
  broker_pids[node]=$!
}

# Waits for the "ready" log line. Probing the port is not enough: the kernel accepts connections before the broker has
# opened its logs.
await_broker() { # NODE [START_COUNT]
  local tries=0 log=$broker_dir/out.$1.log
  until [ "$(grep -c ' INFO ready ' "$log")" -ge "${2:-1}" ]; do
    tries=$((tries + 1))
    if [ $tries -gt 1200 ] || ! kill -0 "${broker_pids[$1]}" 2>/dev/null; then
      echo "$suite: the broker did not start" >&2
      cat "$log" >&2
      exit 1
    fi
    sleep 0.05
  done
}

restart_broker() { # [NODE]
  local start_count node=${1:-1}
  if [ ${#broker_pids[@]} -gt 0 ]; then
    { kill -9 "${broker_pids[node]}" && wait "${broker_pids[node]}"; } 2>/dev/null || true
    start_count=$(grep -c ' INFO ready ' "$broker_dir/out.$node.log")
    launch_broker "$node"
    await_broker "$node" $((start_count + 1))
  elif [ -n "$broker_dir" ]; then
    (cd "$root" && cargo xtask oracle kill "$broker_dir" "$node" && cargo xtask oracle restart "$broker_dir" "$node" --heap 512m) >/dev/null 8>&-
  else
    echo "$suite: cannot restart $broker: this script did not start it" >&2
    return 1
  fi
}

# Keeps the broker's directory after a failed run, for its log. A broker panic fails the run even if the client's tests
# passed.
stop_broker() {
  local status=$?
  trap - EXIT
  if [ ${#broker_pids[@]} -gt 0 ]; then
    kill "${broker_pids[@]}" 2>/dev/null || true
    local tries=0 pid
    for pid in "${broker_pids[@]}"; do
      while kill -0 "$pid" 2>/dev/null; do
        tries=$((tries + 1))
        [ $tries -lt 1200 ] || { echo "$suite: the broker did not stop within 60 s" >&2; kill -9 "$pid" 2>/dev/null || true; status=1; }
        sleep 0.05
      done
    done
    if grep -n 'panicked at' "$broker_dir"/out.*.log >&2; then status=1; fi
  elif [ -n "$broker_dir" ]; then
    (cd "$root" && cargo xtask oracle stop "$broker_dir") || true
  fi
  if [ -n "$broker_dir" ]; then
    if [ $status -eq 0 ]; then rm -rf "$broker_dir"; else echo "$suite: the broker's log is under $broker_dir" >&2; fi
  fi
  exit $status
}

# Prints a currently unused port below the kernel's ephemeral range, so that no outgoing connection can take it.
free_port() {
  local port tries
  for tries in $(seq 100); do
    port=$((20000 + RANDOM % 12000))
    (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null || { echo $port; return; }
  done
  echo "$suite: no free port" >&2
  exit 1
}

# go_result LOG: prints the RESULT line for the output of go test -v.
go_result() {
  awk '/^ *--- PASS:/ {p++} /^ *--- FAIL:/ {f++} /^ *--- SKIP:/ {s++}
       END {printf "RESULT passed=%d failed=%d skipped=%d\n", p, f, s}' "$@"
}
