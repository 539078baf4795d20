# shellcheck shell=bash disable=SC2154 # broker.sh sets $root, $here and $work
# For suites that move applications from a real Kafka to Ottla. It empties $run, and stops all brokers when the script exits.
# The tools and applications use $broker, which starts as Kafka's address.
ottla=$(realpath "${OTTLA_BIN:-$root/target/release/ottla}")
run=$work/run
port=$(free_port) sasl=127.0.0.1:$(free_port)
kafka=127.0.0.1:$port
broker=$kafka

python3 -m pip -q install --disable-pip-version-check --only-binary=:all: --upgrade --target "$work/packages" \
  "$(grep confluent-kafka "$here/../python/requirements.txt")"
# Each `cargo xtask` would wait for any other build.
(cd "$root" && cargo build --quiet --package xtask)
oracle() { (cd "$root" && "$work/../../debug/xtask" oracle "$@" 8>&-); }
tool() (unset KAFKA_VERSION && oracle tool "$1" --bootstrap-server "$broker" "${@:2}")
client=(env "PYTHONPATH=$work/packages" timeout 380 python3 "$here/../import/clients.py")
clients() { "${client[@]}" "$@" 8>&-; }

# launch_kafka PROTOCOL [key=value...]: $kafka needs no login and allows everything, and $sasl uses PROTOCOL with SCRAM and ACLs.
launch_kafka() {
  oracle start "$run/kafka" --port "$port" --heap 512m \
    "listeners=PLAINTEXT://$kafka,CONTROLLER://127.0.0.1:$((port + 1)),$1://$sasl" \
    "advertised.listeners=PLAINTEXT://$kafka,$1://$sasl" sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512 \
    "listener.name.${1,,}".scram-sha-{256,512}.sasl.jaas.config='org.apache.kafka.common.security.scram.ScramLoginModule required;' \
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer super.users=User:ANONYMOUS \
    offsets.topic.num.partitions=2 transaction.state.log.num.partitions=2 log.cleaner.backoff.ms=200 \
    log.cleaner.dedupe.buffer.size=8388608 group.min.session.timeout.ms=1000 group.initial.rebalance.delay.ms=0 "${@:2}"
}

# launch_ottla NAME ARGUMENT...: its log is $run/NAME.log.
launch_ottla() {
  env -u OTTLA_BIN "$ottla" "${@:2}" --set ottla.http.listener=none >"$run/$1.log" 2>&1 8>&- &
  echo $! >"$run/$1.pid"
  for _ in $(seq 1200); do
    if grep -q ' INFO ready ' "$run/$1.log"; then return; fi
    kill -0 $! || break
    sleep 0.05
  done
  cat "$run/$1.log"
  return 1
}

# Stops every Ottla that launch_ottla has started.
stop_ottla() {
  local file pid
  for file in "$run"/*.pid; do
    pid=$(cat "$file" 2>/dev/null) || continue
    rm "$file"
    kill "$pid" 2>/dev/null || continue
    timeout 60 tail --pid="$pid" --sleep-interval=0.05 -f /dev/null
  done
}

# run_applications TOTAL: adds 100 lines, and runs a Kafka Streams word count without local state until it has counted TOTAL.
run_applications() {
  local streams=$here/../streams status=0 topic
  if [ -n "${SAMPLE:-}" ]; then return; fi
  if [ ! -e "$work/streams/WordCount.class" ]; then
    mvn -q -B -ntp -f "$streams/pom.xml" -Dkafka.version=4.3.1 dependency:copy-dependencies -DincludeScope=runtime \
      -DoutputDirectory="$work/streams"
    javac -proc:none -d "$work/streams" -cp "$work/streams/*" "$streams/src/WordCount.java"
  fi
  for topic in lines totals; do tool topics --create --if-not-exists --topic $topic --partitions 1; done
  seq 100 | sed 's/.*/one two two/' | "$ottla" produce lines -b "$broker"
  java -Xmx256m -XX:TieredStopAtLevel=1 -cp "$work/streams:$work/streams/*" WordCount "$broker" words "$(mktemp -d -p "$run")" lines totals \
    classic >"$run/streams.log" 2>&1 8>&- &
  clients check-totals "$broker" "$1" || status=1
  kill $! && wait $! || true
  [ $status -eq 0 ] || { tail "$run/streams.log"; return 1; }
  if [ -n "${WITH_DAPR:-}" ]; then RESUME_AT=$(($1 - 100)) ONLY=1.19 RUN=TestResume "$here/../dapr/run" "$broker"; fi
}

# refused TEXT COMMAND...
refused() {
  if "${@:2}" >"$run/refusal" 2>&1; then echo "not refused: ${*:2}"; return 1; fi
  grep -F -- "$1" "$run/refusal" || { cat "$run/refusal"; return 1; }
}

stop_all() { stop_ottla; if [ -d "$run/kafka" ]; then oracle stop "$run/kafka"; fi; }
stop_all
rm -rf "$run" && mkdir "$run"
trap stop_all EXIT
