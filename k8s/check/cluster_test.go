// Tests upgrades and advertised listeners of multi-broker releases.

package main

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chart"
	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	apps "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/fake"
	"sigs.k8s.io/yaml"
)

// fakeCluster serves the objects of an earlier installation, if any, to Helm's lookup function.
type fakeCluster []runtime.Object

func (existing fakeCluster) GetClientFor(apiVersion, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	resource, _ := meta.UnsafeGuessKindToResource(schema.FromAPIVersionAndKind(apiVersion, kind))
	return fake.NewSimpleDynamicClient(runtime.NewScheme(), existing...).Resource(resource), true, nil
}

// upgrade renders the chart against the existing objects and returns the new StatefulSet.
func upgrade(t *testing.T, loaded *chart.Chart, existing fakeCluster, brokers int) (string, error) {
	t.Helper()
	options := chartutil.ReleaseOptions{Name: "kafka", Namespace: "kafka", IsUpgrade: len(existing) > 0}
	values, err := chartutil.ToRenderValues(loaded, map[string]any{"replicaCount": brokers}, options, nil)
	if err != nil {
		t.Fatal(err)
	}
	files, err := engine.RenderWithClientProvider(loaded, values, existing)
	return files["ottla/templates/statefulset.yaml"], err
}

func load(t *testing.T) *chart.Chart {
	t.Helper()
	loaded, err := loader.Load(chartDirectory)
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

func TestUpgradeCannotChangeBrokerCount(t *testing.T) {
	for _, step := range []struct {
		from, to int
		want     string
	}{
		{1, 1, ""},
		{3, 3, ""},
		{1, 3, "cannot change from 1 to 3 in a running release; run helm uninstall"},
		{3, 1, "set it back to 3"},
		{3, 5, "set it back to 3"},
	} {
		text, err := upgrade(t, load(t), nil, step.from)
		if err != nil {
			t.Fatal(err)
		}
		set := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(text), &set.Object); err != nil {
			t.Fatal(err)
		}
		// A StatefulSet that was manually scaled to zero can still be upgraded.
		if err := unstructured.SetNestedField(set.Object, int64(0), "spec", "replicas"); err != nil {
			t.Fatal(err)
		}
		_, err = upgrade(t, load(t), fakeCluster{set}, step.to)
		if (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) {
			t.Errorf("from %d to %d: %v", step.from, step.to, err)
		}
	}
}

// TestReusedValuesFromOlderChart simulates helm upgrade --reuse-values, which keeps the old chart's defaults.
func TestReusedValuesFromOlderChart(t *testing.T) {
	loaded := load(t)
	delete(loaded.Values["listeners"].(map[string]any), "controller")
	delete(loaded.Values, "restartGuard")
	delete(loaded.Values, "clusterSecret")
	for _, brokers := range []int{1, 3} {
		if _, err := upgrade(t, loaded, nil, brokers); err != nil {
			t.Error(err)
		}
	}
}

// TestEachBrokerAdvertisesItsOwnAddresses runs the pod's start script with printenv in place of the broker.
func TestEachBrokerAdvertisesItsOwnAddresses(t *testing.T) {
	text, err := os.ReadFile("../golden/three-outside.yaml")
	if err != nil {
		t.Fatal(err)
	}
	objects, _ := decode(string(text))
	setIndex := slices.IndexFunc(objects, func(object any) bool { _, ok := object.(*apps.StatefulSet); return ok })
	container := objects[setIndex].(*apps.StatefulSet).Spec.Template.Spec.Containers[0]
	brokerIndex := slices.Index(container.Command, "ottla")
	for pod, want := range map[string]string{
		"kafka-0": "CLIENT://x:1,LOCAL://localhost:19092,EXTERNAL://192.0.2.7:30092\n",
		"kafka-2": "CLIENT://x:1,LOCAL://localhost:19094,EXTERNAL://192.0.2.7:30094\n",
	} {
		// Kubernetes expands $(VAR) references before the shell runs.
		script := strings.ReplaceAll(strings.Join(container.Command[2:brokerIndex-1], "\n"), "$(HOST_IP)", "192.0.2.7")
		command := exec.Command("sh", container.Command[1], script, "sh", "printenv", "KAFKA_ADVERTISED_LISTENERS")
		command.Env = append(os.Environ(), "POD_NAME="+pod, "KAFKA_ADVERTISED_LISTENERS=CLIENT://x:1")
		if output, err := command.CombinedOutput(); err != nil || string(output) != want {
			t.Errorf("%s: %v %s", pod, err, output)
		}
	}
}
