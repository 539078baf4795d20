# shellcheck shell=bash
# The steps of the check, in order; each needs the state that the one before it leaves. See run.
set -euo pipefail
# shellcheck source=tests/clients/kubelet/cluster.sh
source "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
STEPS=(install dapr restart grow evict guard replace_volume power_cut upgrade rollback uninstall resources)
BOOTSTRAP=kafka.kafka.svc.cluster.local:9092

# Runs the first command of the manual that starts with the text, as it is written there.
documented() { # START
  local command
  command=$(tr '`' '\n' <docs/kubernetes.md | awk -v start="$1" 'index($0, start) == 1 && !found++')
  echo "\$ ${command:?the manual has no command that starts with $1}"
  eval "$command"
}

# Prints the first YAML block of the manual that contains the text.
documented_yaml() { # TEXT
  awk -v text="$1" '/^```/ { if (is_yaml && index(block, text)) { printf "%s", block; exit } block = ""; is_yaml = $0 == "```yaml"; next }
    { block = block $0 "\n" }' docs/kubernetes.md | grep ''
}

in_pod() { kubectl exec -n kafka kafka-0 -c kafka -- "$@"; }
set_values() { helm upgrade kafka k8s/chart/ottla -n kafka --reuse-values --wait --timeout 1h --set "$1"; }
uid_of() { kubectl get pod -n kafka "$1" -o 'jsonpath={.metadata.uid}'; }
is_replaced() { [ "$(uid_of "$1")" != "$2" ] && kubectl wait -n kafka --for=condition=Ready "pod/$1" --timeout=1s; }
has_brokers() { [ "$(kcat -b $BOOTSTRAP -L -J -m 20 | jq '.brokers | length')" = "$1" ]; }
is_replicated() { kcat -b $BOOTSTRAP -L -J -m 20 | jq -e --argjson count "$1" 'all(.topics[].partitions[]; .isrs | length == $count)'; }

# Produces a batch every few seconds, and lists the acknowledged records. A faster client would starve the emulated machine.
write_records() {
  local batch=0
  while sleep 3; do
    batch=$((batch + 1))
    seq -f "$batch-%g" 12 >"$state/batch"
    if sed 's/.*/&:&/' "$state/batch" | kcat -b $BOOTSTRAP -P -t orders -K: -X acks=all -X message.timeout.ms=20000 2>/dev/null; then
      cat "$state/batch" >>"$state/acknowledged"
    fi
  done
}

has_more_records() { [ "$(wc -l <"$state/acknowledged")" -gt "$1" ]; }

has_every_record() {
  sort "$state/acknowledged" >"$state/expected"
  timeout 120 kcat -b $BOOTSTRAP -C -t orders -e -q | sort -u | comm -13 - "$state/expected" >"$state/missing" &&
    diff /dev/null "$state/missing"
}

# After a power cut the pods still look ready, so only new acknowledgements show that the cluster works.
check() { # BROKERS
  within 900 has_more_records "$(wc -l <"$state/acknowledged")"
  within 900 has_brokers "$1"
  within 900 is_replicated $(($1 < 3 ? $1 : 3))
  within 300 has_every_record
  echo "all $(wc -l <"$state/expected") acknowledged records are on the $1 brokers"
}

install() {
  documented 'helm install kafka'
  documented 'helm test kafka'
  in_pod ottla topic create orders --partitions 6
  documented 'kubectl exec -n kafka kafka-0' | grep orders
  (documented 'kubectl port-forward -n kafka pod/kafka-0') >/dev/null &
  within 120 kcat -b localhost:19092 -L
  pkill -f port-forward
  : >"$state/acknowledged"
  write_records >/dev/null &
  echo $! >"$state/writer.pid"
  check 1
}

dapr() {
  BROKER=$BOOTSTRAP "$work/dapr.test" -test.run 'TestPublishOptions|TestRestart' -test.parallel 1 -test.timeout 15m | tail -n 20
  # Its topics ask for one replica, and would not survive the loss of a volume.
  in_pod sh -c "ottla topic delete \$(ottla topic list | grep -oE '^(options|restart)-\w+')"
}

# A restarted pod has a new address. With the manual's setting for CoreDNS, clients find it within seconds.
restart() {
  local uid address
  stop_dns
  start_dns "$(grep -o 'ttl [0-9]*' docs/kubernetes.md)"
  uid=$(uid_of kafka-0)
  kubectl delete pod -n kafka kafka-0
  within 300 is_replaced kafka-0 "$uid"
  address=$(kubectl get pod -n kafka kafka-0 -o 'jsonpath={.status.podIP}')
  within 7 eval "getent hosts kafka-0.kafka-headless.kafka.svc.cluster.local | grep -F '$address '"
  check 1
}

# The first broker must not restart while it has the only copy, and afterwards every broker must lead a part of the topic.
grow() {
  local uid upgrade
  uid=$(uid_of kafka-0)
  set_values replicaCount=3 &
  upgrade=$!
  within 1800 eval "[ \"\$(uid_of kafka-0)\" != $uid ]"
  within 120 kcat -b $BOOTSTRAP -L -J -t orders
  jq -e 'all(.topics[].partitions[]; .isrs | length >= 2)' "$state/last-attempt.log"
  wait $upgrade
  check 3
  in_pod ottla cluster balance --execute
  within 600 eval "kcat -b $BOOTSTRAP -L -J -t orders | jq -e '[.topics[].partitions[].leader] | unique == [1, 2, 3]'"
}

eviction() {
  jq -n --arg pod "$1" '{apiVersion: "policy/v1", kind: "Eviction", metadata: {name: $pod}}' |
    kubectl create --raw "/api/v1/namespaces/kafka/pods/$1/eviction" -f -
}

evict() {
  local uid
  uid=$(uid_of kafka-2)
  within 120 eviction kafka-2
  { eviction kafka-1 2>&1 || true; } | grep 'disruption budget'
  within 600 is_replaced kafka-2 "$uid"
  check 3
}

# With one broker down, a second one must keep serving through its deletion, also while DNS fails.
guard() {
  local uid
  kubectl cordon node
  kubectl delete pod -n kafka kafka-2
  uid=$(uid_of kafka-1)
  kubectl delete pod -n kafka kafka-1 --wait=false
  stop_dns
  on_node 'sleep 25'
  start_dns 'ttl 30'
  [ "$(uid_of kafka-1)" = "$uid" ]
  within 120 has_more_records "$(wc -l <"$state/acknowledged")"
  kubectl uncordon node
  within 900 is_replaced kafka-1 "$uid"
  check 3
}

replace_volume() {
  local uid
  uid=$(uid_of kafka-1)
  documented 'kubectl delete -n kafka pvc/data-kafka-1'
  within 900 is_replaced kafka-1 "$uid"
  check 3
}

power_cut() {
  power_off
  power_on
  check 3
  within 600 kubectl wait -n kafka --for=condition=Ready pod/kafka-{0,1,2}
}

upgrade() {
  on_node "ctr -n k8s.io images tag docker.io/library/$(kubectl get pod -n kafka kafka-0 -o 'jsonpath={.spec.containers[0].image}') docker.io/library/ottla:NEW_VERSION"
  documented 'helm upgrade kafka k8s/chart/ottla -n kafka --reuse-values --set image.tag'
  kubectl rollout status -n kafka statefulset/kafka --timeout 1h
  check 3
  documented 'helm upgrade kafka k8s/chart/ottla -n kafka --reuse-values --set replicaCount'
  check 5
}

rollback() {
  helm rollback kafka 1 -n kafka --wait --timeout 1h
  check 1
}

uninstall() {
  kill "$(cat "$state/writer.pid")"
  helm uninstall kafka -n kafka
  kubectl wait -n kafka --for=delete pod/kafka-0 --timeout 5m
  kubectl get -n kafka pvc/data-kafka-0
  kubectl delete pod -n kafka kafka-test --ignore-not-found
  documented 'kubectl delete pvc'
}

resources() {
  local password peak_kib
  # The machine's clock lags, and a certificate from Helm would not be valid yet.
  on_node "date -s @$(($(date +%s) + 900))"
  documented_yaml extraListeners >"$state/values.yaml"
  helm install kafka k8s/chart/ottla -n kafka -f "$state/values.yaml" --wait --timeout 20m \
    --set 'listeners.client.protocol=SASL_PLAINTEXT,rack.enabled=true,reconciler.enabled=true,superUsers=User:user1' \
    --set authorizerClassName=org.apache.kafka.metadata.authorizer.StandardAuthorizer
  documented_yaml 'kind: KafkaTopic' >"$state/orders.yaml"
  (cd "$state" && ln -sfn "$OLDPWD/docs" docs && documented 'kubectl apply -n kafka -f orders.yaml')
  within 300 documented 'kubectl wait -n kafka'
  kubectl get -n kafka kafkatopics,kafkausers | grep -E 'orders +kafka +6 .* True'
  password=$(kubectl get secret -n kafka shop -o 'jsonpath={.data.password}' | base64 -d)
  echo hello | kcat -b $BOOTSTRAP -P -t orders -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=SCRAM-SHA-512 \
    -X sasl.username=shop -X "sasl.password=$password"
  kubectl get secret -n kafka kafka-crt -o 'jsonpath={.data.ca\.crt}' | base64 -d >"$state/ca.crt"
  kcat -b "${BOOTSTRAP%:*}:9093" -L -X security.protocol=SSL -X "ssl.ca.location=$state/ca.crt" | grep 'broker 1 at .*:9095'
  [ "$(in_pod cat /etc/ottla-rack/name)" = east ]
  in_pod test ! -e /var/run/secrets/kubernetes.io
  peak_kib=$(kubectl exec -n kafka deploy/kafka-reconciler -- cat /proc/1/status | awk '/VmHWM/ {print $2}')
  echo "the reconciler's peak resident memory is $peak_kib KiB"
  [ "$peak_kib" -lt $((16 << 10)) ]
}

report_failure() {
  kubectl get pods,events -n kafka >"$state/objects.log" 2>&1 || true
  echo "FAIL $step; the logs are in $state"
  echo "RESULT passed=$passed failed=1 skipped=0"
  [ -z "${KEEP:-}" ] || sleep 7200
}

main() {
  step=start passed=0
  trap report_failure EXIT
  start_cluster
  for step in "${@:-${STEPS[@]}}"; do
    echo "== $step, after $SECONDS s"
    "$step"
    passed=$((passed + 1))
  done
  trap - EXIT
  echo "RESULT passed=$passed failed=0 skipped=0"
}

[ "${BASH_SOURCE[0]}" != "$0" ] || main "$@"
