// Tests the advertised listeners of multi-broker releases, and renders upgrades for the other tests.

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
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/fake"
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
