// Tests that the chart never silently ignores a value.

package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chart"
	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"sigs.k8s.io/yaml"
)

const chartDirectory = "../chart/ottla"

// bases are the values files that a change is applied to. A feature that one disables is enabled in another. The first
// two enable nearly everything, so most values match early.
var bases = []string{
	"every-value", "secured", "default", "minikube-node-port", "load-balancer", "existing", "three-outside", "three-secured",
	"three-sasl", "connect", "pools", "restore", "strimzi",
}

// generatedSecrets matches certificates, cluster secrets and passwords, which differ on every rendering.
var generatedSecrets = regexp.MustCompile(`(?m)^ *((ca|tls)\.(crt|key): .{200,}|cluster-secret: .*|(inter-broker|controller)-password: ".{32}")$`)

// renderOutput returns everything that a value can affect: the manifests and notes, or the error.
func renderOutput(t *testing.T, base string, changes map[string]any) string {
	t.Helper()
	// Rendering modifies both the chart and the values, so they are reloaded each time.
	loaded, err := loader.Load(chartDirectory)
	if err != nil {
		t.Fatal(err)
	}
	values, err := chartutil.ReadValuesFile("../golden/" + base + ".values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for path, value := range changes {
		set(values, path, value)
	}
	result, err := render(loaded, "kafka", "kafka", values)
	if err == nil {
		return generatedSecrets.ReplaceAllString(result.text(true), "") + result.notes
	}
	// The chart's own error messages begin with an empty line.
	if !strings.Contains(err.Error(), "\n\n") {
		t.Errorf("%v breaks a template: %v", changes, err)
	}
	return "rejected: " + err.Error()
}

func set(values map[string]any, path string, value any) {
	names := strings.Split(path, ".")
	for _, name := range names[:len(names)-1] {
		child, ok := values[name].(map[string]any)
		if !ok {
			child = map[string]any{}
			values[name] = child
		}
		values = child
	}
	values[names[len(names)-1]] = value
}

// TestEverySupportedValueHasAnEffect changes each supported value and expects the output to change.
func TestEverySupportedValueHasAnEffect(t *testing.T) {
	unchanged := map[string]string{}
	for _, base := range bases {
		unchanged[base] = renderOutput(t, base, nil)
		if strings.HasPrefix(unchanged[base], "rejected: ") {
			t.Fatalf("%s: %s", base, unchanged[base])
		}
	}
	paths := map[string]string{}
	collectLeaves(t, "supported-values.yaml", paths)
	brokerKeys := map[string]string{}
	collectLeaves(t, "broker-keys.yaml", brokerKeys)
	for path := range brokerKeys {
		paths[path] = "scalar"
	}
	if len(paths) < 100 {
		t.Fatalf("only %d values", len(paths))
	}
	for path, kind := range paths {
		hasEffect := false
		for _, base := range basesFor(path) {
			for _, value := range samples(kind) {
				hasEffect = hasEffect || renderOutput(t, base, map[string]any{path: value}) != unchanged[base]
			}
		}
		if !hasEffect {
			t.Errorf("%s is accepted and changes nothing", path)
		}
	}
}

// basesFor returns the bases in which a value can have an effect. Rendering the others would only take time.
func basesFor(path string) []string {
	if strings.HasPrefix(path, "kafkaConnect.") || strings.HasPrefix(path, "externalAccess.broker.") {
		return []string{"connect", "pools"}
	}
	if group, _, _ := strings.Cut(path, "."); group == "bucket" || group == "backup" || group == "restore" {
		return []string{"restore"}
	} else if group == "reconciler" || group == "rack" {
		return []string{"strimzi"}
	}
	return bases
}

// samples returns values of a type, at least one of which differs from the base's value.
func samples(kind string) []any {
	return map[string][]any{
		"string": {"zz"},
		"number": {7},
		"flag":   {true, false},
		"scalar": {3},
		"map":    {map[string]any{"zz": "yy"}},
		"list":   {[]any{map[string]any{"name": "zz"}}},
	}[kind]
}

func collectLeaves(t *testing.T, file string, leaves map[string]string) {
	t.Helper()
	text, err := os.ReadFile(chartDirectory + "/files/" + file)
	if err != nil {
		t.Fatal(err)
	}
	tree := map[string]any{}
	if err := yaml.Unmarshal(text, &tree); err != nil {
		t.Fatal(err)
	}
	var walk func(prefix string, tree map[string]any)
	walk = func(prefix string, tree map[string]any) {
		for name, child := range tree {
			if subtree, ok := child.(map[string]any); ok {
				walk(prefix+name+".", subtree)
			} else {
				leaves[prefix+name], _ = child.(string)
			}
		}
	}
	walk("", tree)
}

// TestUnsupportedValuesAreReported checks that each value of another chart is rejected with its remedy or listed in the notes.
func TestUnsupportedValuesAreReported(t *testing.T) {
	text, err := os.ReadFile(chartDirectory + "/files/unsupported-values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	unsupported := map[string]struct {
		Remedy, Note string
		Allowed      []string
	}{}
	if err := yaml.UnmarshalStrict(text, &unsupported); err != nil {
		t.Fatal(err)
	}
	withRemedy, withNote := map[string]any{}, map[string]any{}
	// Empty values and those listed as allowed must be accepted.
	accepted := []map[string]any{{}}
	for path, entry := range unsupported {
		if (entry.Remedy == "") == (entry.Note == "") {
			t.Errorf("%s needs either a remedy or a note", path)
		}
		if entry.Remedy != "" {
			withRemedy[path] = "on"
		} else {
			withNote[path] = "on"
		}
		for round, value := range append([]string{""}, entry.Allowed...) {
			if round == len(accepted) {
				accepted = append(accepted, map[string]any{})
			}
			accepted[round][path] = value
		}
	}
	rejected, notesOutput := renderOutput(t, "default", withRemedy), renderOutput(t, "default", withNote)
	for path, entry := range unsupported {
		if entry.Remedy != "" && !strings.Contains(rejected, "\n  * "+path+": "+entry.Remedy+"\n") {
			t.Errorf("%s is not rejected with its remedy", path)
		}
		if !strings.Contains(notesOutput, entry.Note) {
			t.Errorf("%s is not in the notes", path)
		}
	}
	for _, changes := range append(accepted, withNote) {
		if got := renderOutput(t, "default", changes); strings.HasPrefix(got, "rejected: ") {
			t.Error(got)
		}
	}
}

func TestChartWorksAsDependency(t *testing.T) {
	for _, isEnabled := range []bool{true, false} {
		dependency := &chart.Dependency{Name: "ottla", Version: "*", Alias: "kafka", Condition: "kafka.enabled"}
		parent := &chart.Chart{Metadata: &chart.Metadata{APIVersion: "v2", Name: "shop", Version: "1.0.0", Dependencies: []*chart.Dependency{dependency}}}
		parent.AddDependency(load(t))
		result, err := render(parent, "shop", "default", map[string]any{
			"global": map[string]any{"imageRegistry": "mirror.example", "postgresql": map[string]any{"database": "shop"}},
			"kafka":  map[string]any{"enabled": isEnabled},
		})
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(result.text(false), "mirror.example/") != isEnabled {
			t.Errorf("enabled=%v:\n%s", isEnabled, result.text(false))
		}
	}
	if _, err := render(load(t), "kafka", "default", map[string]any{"enabled": false}); err == nil {
		t.Error("without a parent chart, enabled=false has no effect and must be rejected")
	}
}
