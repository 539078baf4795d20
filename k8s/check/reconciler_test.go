// Tests of the CRDs, and of the pods that must complete in a service mesh.

package main

import (
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

func TestOnlyAbsentAndOwnCrdsAreRendered(t *testing.T) {
	for owner, want := range map[string]bool{"absent": true, "kafka": true, "strimzi": false} {
		capabilities, existing := chartutil.DefaultCapabilities.Copy(), fakeCluster{}
		if owner != "absent" {
			capabilities.APIVersions = []string{"kafka.strimzi.io/v1beta2/KafkaTopic"}
			crd := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}}
			crd.SetName("kafkatopics.kafka.strimzi.io")
			crd.SetAnnotations(map[string]string{"meta.helm.sh/release-name": owner, "meta.helm.sh/release-namespace": "kafka"})
			existing = append(existing, crd)
		}
		loaded, options := load(t), chartutil.ReleaseOptions{Name: "kafka", Namespace: "kafka"}
		input, err := chartutil.ToRenderValues(loaded, map[string]any{"reconciler": map[string]any{"enabled": true}}, options, capabilities)
		if err != nil {
			t.Fatal(err)
		}
		files, err := engine.RenderWithClientProvider(loaded, input, existing)
		crds := files["ottla/templates/crds.yaml"]
		if err != nil || strings.Contains(crds, "name: kafkatopics.") != want || !strings.Contains(crds, "name: kafkausers.") {
			t.Errorf("%s: %v\n%s", owner, err, crds)
		}
	}
}

func TestPodsThatMustCompleteHaveNoSidecar(t *testing.T) {
	provisioning := map[string]any{"enabled": true, "topics": []any{map[string]any{"name": "a"}}}
	result, err := render(load(t), "kafka", "kafka", map[string]any{"provisioning": provisioning})
	if err != nil {
		t.Fatal(err)
	}
	objects, _ := decode(result.text(true))
	finite := 0
	for _, pod := range collect(objects).workloads {
		if pod.spec.RestartPolicy != "" {
			finite++
			if pod.labels["sidecar.istio.io/inject"] != "false" {
				t.Errorf("%s would get a sidecar", pod.name)
			}
		}
	}
	if finite != 3 {
		t.Errorf("found %d pods; expected those of provisioning, scale-down and helm test", finite)
	}
}
