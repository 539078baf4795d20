// Tests which changes of the replica counts are refused, and which nodes the scale-down hook removes.

package main

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	batch "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

// values maps dotted paths to values.
type values map[string]any

func (base values) with(changes values) values {
	merged := values{}
	maps.Copy(merged, base)
	maps.Copy(merged, changes)
	return merged
}

// installation holds a release's objects, both typed and as Helm's lookup function sees them.
type installation struct {
	decoded []any
	cluster fakeCluster
}

func renderAgainst(t *testing.T, existing fakeCluster, changes values) (map[string]string, error) {
	t.Helper()
	overrides := map[string]any{}
	for path, value := range changes {
		set(overrides, path, value)
	}
	loaded := load(t)
	input, err := chartutil.ToRenderValues(loaded, overrides, chartutil.ReleaseOptions{Name: "kafka", Namespace: "kafka"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return engine.RenderWithClientProvider(loaded, input, existing)
}

func mustRender(t *testing.T, existing fakeCluster, changes values) (result installation) {
	t.Helper()
	files, err := renderAgainst(t, existing, changes)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"statefulset", "configmap", "secrets", "scale-down"} {
		text := files["ottla/templates/"+name+".yaml"]
		decoded, _ := decode(text)
		result.decoded = append(result.decoded, decoded...)
		for _, document := range strings.Split(text, "\n---") {
			object := &unstructured.Unstructured{}
			if err := yaml.Unmarshal([]byte(document), &object.Object); err != nil {
				t.Fatal(err)
			}
			if object.Object != nil {
				result.cluster = append(result.cluster, object)
			}
		}
	}
	return result
}

func TestScalingIsRefusedOnlyIfItCannotWork(t *testing.T) {
	three, sasl := values{"replicaCount": 3}, values{"listeners.client.protocol": "SASL_PLAINTEXT"}
	acls := sasl.with(values{"authorizerClassName": "Authorizer", "superUsers": "User:admin"})
	superUsers := values{"superUsers": "User:admin;User:inter_broker_user"}
	names, ips := "externalAccess.service.loadBalancerNames", "externalAccess.service.loadBalancerIPs"
	outside := values{"listeners.client.protocol": "SSL", "externalAccess.enabled": true, "externalAccess.service.type": "LoadBalancer"}
	for _, step := range []struct {
		from, changes values
		want          string
	}{
		{nil, three, ""},
		{three, values{"replicaCount": 1}, ""},
		{three, values{"replicaCount": 5, "broker.replicaCount": 2}, ""},
		{acls.with(superUsers), three, ""},
		{values{"extraConfig": "node.id=1"}, three.with(values{"extraConfig": ""}), "upgrade with replicaCount=1 and broker.replicaCount=0 first"},
		{nil, sasl.with(three), "other listener protocols"},
		{acls, superUsers.with(three), "their superUsers lack the inter-broker user"},
		{sasl.with(values{"clusterSecret.enabled": false}), three, "only with a cluster secret"},
		{three, values{"controller.controllerOnly": true, "broker.replicaCount": 3}, "controller.controllerOnly: cannot change"},
		{three, values{"replicaCount": 1, "persistentVolumeClaimRetentionPolicy.whenScaled": "Delete"}, "no pod is ready"},
		{outside.with(values{names: []any{"a.test", "b.test"}}), three.with(values{names: []any{"a.test", "b.test", "c.test"}}), "does not include c.test;"},
		{outside.with(values{ips: []any{"192.0.2.1", "192.0.2.2"}}), three.with(values{ips: []any{"192.0.2.1", "192.0.2.2", "192.0.2.3"}}), "does not include 192.0.2.3;"},
	} {
		_, err := renderAgainst(t, mustRender(t, nil, step.from).cluster, step.from.with(step.changes))
		if (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) {
			t.Errorf("from %v to %v: %v", step.from, step.changes, err)
		}
	}
}

// TestReusedValuesFromOlderChart simulates helm upgrade --reuse-values, which keeps the old chart's defaults.
func TestReusedValuesFromOlderChart(t *testing.T) {
	added, err := chartutil.ReadValuesFile(chartDirectory + "/files/added-defaults.yaml")
	if err != nil {
		t.Fatal(err)
	}
	older := load(t)
	delete(older.Values["listeners"].(map[string]any), "controller")
	delete(older.Values["externalAccess"].(map[string]any), "broker")
	delete(added, "externalAccess")
	for name := range added {
		delete(older.Values, name)
	}
	for _, count := range []int{1, 3} {
		changes := func() map[string]any {
			return map[string]any{"replicaCount": count, "kafkaConnect": map[string]any{"enabled": true, "image": "connect"}}
		}
		got, err := render(older, "kafka", "kafka", changes())
		if err != nil {
			t.Fatal(err)
		}
		if want, _ := render(load(t), "kafka", "kafka", changes()); !reflect.DeepEqual(got, want) {
			t.Errorf("files/added-defaults.yaml differs from values.yaml for %d brokers", count)
		}
	}
}

// simulatedTools replaces the hook's programs. $PODS resolve, $MEMBERS are in the cluster, and $REMOVE is the removal's outcome.
const simulatedTools = `sleep() { :; }
timeout() { shift; "$@"; }
nslookup() { case ",$PODS," in *,${1%%.*},*) echo "Name: $1" ;; *) echo "$MISSING"; false ;; esac; }
ottla() {
  if [ $2 = remove ]; then shift 2; echo "$*" >>"$CALLS"; $REMOVE; return; fi
  for pod in $(echo $MEMBERS | tr , ' '); do echo "  \"host\": \"$pod.kafka-headless.kafka.svc.cluster.local\","; done
  [ -n "$MEMBERS" ]
}
`

func TestScaleDownHookRemovesExactlyTheSurplusNodes(t *testing.T) {
	three := values{"replicaCount": 3, "broker.replicaCount": 1}
	for _, scenario := range []struct {
		values     values
		env, calls string
		succeeds   bool
	}{
		{three, "", "", true},
		{three, "PODS=kafka-0,kafka-2,kafka-broker-0 REMOVE=false", "", true},
		{three, "MEMBERS=kafka-0,kafka-2,kafka-broker-0,other-7", "", true},
		{three, "PODS=kafka-3,kafka-4,kafka-broker-1 MEMBERS=kafka-3", "4,5,101 --if-present\n", true},
		{three, "MEMBERS=kafka-4,kafka-broker-12", "5,112 --if-present\n", true},
		{three, "PODS=kafka-3 REMOVE=false", "4 --if-present\n4 --if-present --cancel\n", false},
		{three, "MISSING=timeout", "", false},
		{nil, "PODS=kafka-1,kafka-2", "2,3 --if-present --lower-replication-factor\n", true},
	} {
		objects := mustRender(t, nil, scenario.values).decoded
		job := objects[slices.IndexFunc(objects, func(object any) bool { _, ok := object.(*batch.Job); return ok })]
		hook := job.(*batch.Job).Spec.Template.Spec.Containers[0].Command
		file := filepath.Join(t.TempDir(), "calls")
		command := exec.Command(hook[0], hook[1], simulatedTools+hook[2])
		command.Env = append(append(os.Environ(), "CALLS="+file), strings.Fields("MISSING=NXDOMAIN REMOVE=true "+scenario.env)...)
		output, err := command.CombinedOutput()
		if calls, _ := os.ReadFile(file); (err == nil) != scenario.succeeds || string(calls) != scenario.calls {
			t.Errorf("%s: %v, calls %q, output %s", scenario.env, err, calls, output)
		}
	}
}
