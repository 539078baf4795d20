// Tests the restart guard: the upgrade check and the preStop hook.

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

// threeBrokers decodes the StatefulSet of a new release of three brokers into set.
func threeBrokers(t *testing.T, set any) {
	t.Helper()
	text, err := upgrade(t, load(t), nil, 3)
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal([]byte(text), set); err != nil {
		t.Fatal(err)
	}
}

// clusterWithPods returns a release with one pod per character: r is ready, n is not ready, t is terminating, and - is missing.
func clusterWithPods(t *testing.T, pods string) fakeCluster {
	t.Helper()
	set := &unstructured.Unstructured{}
	threeBrokers(t, &set.Object)
	existing := fakeCluster{set}
	for ordinal, state := range pods {
		metadata := map[string]any{"name": fmt.Sprint("kafka-", ordinal), "namespace": "kafka"}
		ready := map[string]any{"type": "Ready", "status": "True"}
		switch state {
		case '-':
			continue
		case 'n':
			ready["status"] = "False"
		case 't':
			metadata["deletionTimestamp"] = "2026-01-01T00:00:00Z"
		}
		existing = append(existing, &unstructured.Unstructured{Object: map[string]any{
			"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": map[string]any{"conditions": []any{ready}},
		}})
	}
	return existing
}

func TestUpgradeIsRejectedIfItWouldStopSecondBroker(t *testing.T) {
	for pods, want := range map[string]string{
		"rrr": "",
		"rrn": "",
		"rnn": "",
		"nnn": "",
		"---": "",
		"nrr": "kafka-0 is not ready",
		"r-r": "kafka-1 is not ready",
		"trr": "kafka-0 is not ready",
		"nrn": "would restart kafka-1 first",
	} {
		_, err := upgrade(t, load(t), clusterWithPods(t, pods), 3)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", pods, err)
		}
	}
	for name, value := range map[string]any{
		"updateStrategy": map[string]any{"type": "OnDelete"},
		"restartGuard":   map[string]any{"enabled": false},
	} {
		loaded := load(t)
		loaded.Values[name] = value
		if _, err := upgrade(t, loaded, clusterWithPods(t, "nrr"), 3); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// simulatedProbes replaces the hook's clock and HTTP client. /restartz answers $STATUS from second $FROM until second $UNTIL.
const simulatedProbes = `echo 0 >"$CLOCK"
trap 'cat "$CLOCK"' EXIT
date() { cat "$CLOCK"; }
sleep() { echo $(( $(date) + $1 )) >"$CLOCK"; }
timeout() { shift; "$@"; }
wget() {
  case "$*" in
    *//127.0.0.1:8080/readyz) [ -z "$UNREADY" ] || { echo "wget: $UNREADY" | tr _ ' ' >&2; false; } ;;
    *//127.0.0.1:8080/restartz) [ "$(date)" -lt "$FROM" ] || [ "$(date)" -ge "$UNTIL" ] || { echo "wget: server returned error: HTTP/1.1 $STATUS" >&2; false; } ;;
    *) false ;;
  esac
}
nslookup() { [ "$2" = "$POD_NAME.kafka-headless.kafka.svc.cluster.local" ] && echo "$DNS"; }
`

// TestTerminatingBrokerWaitsUntilItCanStop runs the preStop hook of each pool's first pod.
func TestTerminatingBrokerWaitsUntilItCanStop(t *testing.T) {
	single, three, mixed := values{}, values{"replicaCount": 3}, values{"broker.replicaCount": 1}
	for _, scenario := range []struct {
		values       values
		env, stopsAt string
	}{
		{three, "", "3"},
		{three, "UNTIL=100", "103"},
		{three, "UNTIL=9999", "603"},
		{three, "UNTIL=9999 UNREADY=HTTP/1.1_503", "3"},
		{three, "UNTIL=9999 UNREADY=Connection_refused", "3"},
		// No other failure is permission.
		{three, "UNTIL=100 UNREADY=timed_out", "103"},
		{three, "UNTIL=100 STATUS=500", "103"},
		{three, "UNTIL=100 DNS=SERVFAIL", "103"},
		// An uninstall has removed the Service.
		{three, "UNTIL=9999 DNS=NXDOMAIN", "13"},
		// An older image has no /restartz.
		{three, "UNTIL=9999 STATUS=404", "3"},
		{single, "", "0"},
		{single, "UNTIL=100", "100"},
		// The broker pool yields to a restart in the other pool that begins soon after.
		{mixed, "", "10"},
		{mixed, "FROM=5 UNTIL=20", "30"},
	} {
		var set *apps.StatefulSet
		for _, object := range mustRender(t, nil, scenario.values).decoded {
			if candidate, ok := object.(*apps.StatefulSet); ok {
				set = candidate
			}
		}
		pod := set.Spec.Template.Spec
		if grace := *pod.TerminationGracePeriodSeconds; grace != 630 {
			t.Errorf("a grace period of %d s does not cover the wait and the shutdown", grace)
		}
		hook := pod.Containers[0].Lifecycle.PreStop.Exec.Command
		command := exec.Command(hook[0], hook[1], simulatedProbes+hook[2])
		command.Env = append(os.Environ(), "POD_NAME="+set.Name+"-0", "CLOCK="+filepath.Join(t.TempDir(), "clock"))
		command.Env = append(command.Env, strings.Fields("UNREADY= DNS= STATUS=503 FROM=0 UNTIL=0 "+scenario.env)...)
		if output, err := command.CombinedOutput(); err != nil || strings.TrimSpace(string(output)) != scenario.stopsAt {
			t.Errorf("%+v: %v %s", scenario, err, output)
		}
	}
}
