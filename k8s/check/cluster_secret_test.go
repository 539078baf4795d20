// Tests when the chart generates, keeps or omits the cluster secret.

package main

import (
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

const generatedRef = "secretKeyRef: { name: kafka-cluster-secret, key: cluster-secret }"

// securedRelease holds the StatefulSet and the generated Secret, if any, of three brokers with SASL for clients.
type securedRelease struct{ set, secret string }

func renderSecured(t *testing.T, existing fakeCluster, changes map[string]any) (release securedRelease) {
	t.Helper()
	overrides := map[string]any{"replicaCount": 3}
	set(overrides, "listeners.client.protocol", "SASL_PLAINTEXT")
	for path, value := range changes {
		set(overrides, path, value)
	}
	loaded := load(t)
	values, err := chartutil.ToRenderValues(loaded, overrides, chartutil.ReleaseOptions{Name: "kafka", Namespace: "kafka"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	files, err := engine.RenderWithClientProvider(loaded, values, existing)
	if err != nil {
		t.Fatal(err)
	}
	release.set = files["ottla/templates/statefulset.yaml"]
	for _, document := range strings.Split(files["ottla/templates/secrets.yaml"], "\n---") {
		if strings.Contains(document, "cluster-secret:") {
			release.secret = strings.TrimSpace(document)
		}
	}
	return release
}

func (release securedRelease) objects(t *testing.T) (existing fakeCluster) {
	t.Helper()
	for _, text := range []string{release.set, release.secret} {
		object := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(text), &object.Object); err != nil {
			t.Fatal(err)
		}
		if text != "" {
			existing = append(existing, object)
		}
	}
	return existing
}

func TestClusterSecretIsGeneratedOnceAndKept(t *testing.T) {
	before := renderSecured(t, nil, map[string]any{"clusterSecret.enabled": false})
	first := renderSecured(t, before.objects(t), nil)
	if before.secret != "" || first.secret == "" || !strings.Contains(first.set, generatedRef) {
		t.Fatalf("an upgrade does not add the secret:\n%s", first.set)
	}
	if renderSecured(t, nil, nil).secret == first.secret {
		t.Error("two releases have the same secret")
	}
	for _, changes := range []map[string]any{nil, {"extraEnvVarsCM": "more"}, {"sasl.existingSecret": "users"}} {
		next := renderSecured(t, first.objects(t), changes)
		if next.secret != first.secret || !strings.Contains(next.set, generatedRef) {
			t.Errorf("%v changes the secret", changes)
		}
	}
}

func TestExplicitPasswordsMakeClusterSecretReproducible(t *testing.T) {
	for _, changes := range []map[string]any{
		{"sasl.interbroker.password": "given"}, {"sasl.existingSecret": "users"}, {"clusterSecret.existingSecret": "own"},
	} {
		first := renderSecured(t, nil, changes)
		if renderSecured(t, nil, changes) != first || !strings.Contains(first.set, "OTTLA_CLUSTER_SECRET") {
			t.Errorf("%v:\n%s", changes, first.set)
		}
	}
}

func TestNoClusterSecretIsAddedWhereItCouldSplitTheCluster(t *testing.T) {
	for _, changes := range []map[string]any{
		{"extraEnvVarsSecret": "kafka-cluster"},
		{"extraEnvVars": []any{map[string]any{"name": "OTTLA_CLUSTER_SECRET_FILE", "value": "/secret"}}},
		{"extraConfig": "ottla.cluster.secret=own"},
		{"listeners.controller.protocol": "SASL_PLAINTEXT"},
		{"persistence.enabled": false},
	} {
		existing := renderSecured(t, nil, map[string]any{"clusterSecret.enabled": false}).objects(t)
		if next := renderSecured(t, existing, changes); next.secret != "" || strings.Contains(next.set, generatedRef) {
			t.Errorf("%v adds a secret", changes)
		}
	}
}

func TestSingleBrokerGetsRandomCredentialsOnlyIfTheyCanBeKept(t *testing.T) {
	changes := values{"listeners.client.protocol": "SASL_PLAINTEXT", "sasl.client.passwords": "given"}
	online := renderSecured(t, nil, changes.with(values{"replicaCount": 1}))
	if online.secret == "" || !strings.Contains(online.set, "OTTLA_CLUSTER_SECRET") {
		t.Errorf("a single broker cannot admit others:\n%s", online.set)
	}
	offline := func() string {
		overrides := map[string]any{}
		for path, value := range changes {
			set(overrides, path, value)
		}
		result, err := render(load(t), "kafka", "kafka", overrides)
		if err != nil {
			t.Fatal(err)
		}
		return result.text(true)
	}
	if offline() != offline() {
		t.Error("two offline renderings differ")
	}
}
