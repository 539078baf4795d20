package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"sigs.k8s.io/yaml"
)

const chartDirectory = "../chart/ottla"

// bases are values files on top of which a value is changed: what one of them switches off, another has on. In the first
// two nearly all is on.
var bases = []string{
	"every-value", "secured", "default", "minikube-node-port", "load-balancer", "existing", "three-outside", "three-secured",
	"three-sasl",
}

// made are certificates and cluster secrets, which are others each time.
var made = regexp.MustCompile(`(?m)^ *((ca|tls)\.(crt|key): .{200,}|cluster-secret: .*)$`)

// outcome is all that a change of a value could change.
func outcome(t *testing.T, base string, changes map[string]any) string {
	t.Helper()
	// Rendering merges defaults into both, so they are read anew each time.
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
	done, err := render(loaded, "kafka", "kafka", values)
	if err == nil {
		return made.ReplaceAllString(done.text(true), "") + done.notes
	}
	// What the chart says itself begins with an empty line.
	if !strings.Contains(err.Error(), "\n\n") {
		t.Errorf("%v breaks a template: %v", changes, err)
	}
	return "refused: " + err.Error()
}

func set(values map[string]any, path string, value any) {
	names := strings.Split(path, ".")
	for _, name := range names[:len(names)-1] {
		below, ok := values[name].(map[string]any)
		if !ok {
			below = map[string]any{}
			values[name] = below
		}
		values = below
	}
	values[names[len(names)-1]] = value
}

// TestNothingIsAcceptedAndIgnored changes each value that the chart takes: something has to come of it.
func TestNothingIsAcceptedAndIgnored(t *testing.T) {
	unchanged := map[string]string{}
	for _, base := range bases {
		unchanged[base] = outcome(t, base, nil)
		if strings.HasPrefix(unchanged[base], "refused: ") {
			t.Fatalf("%s: %s", base, unchanged[base])
		}
	}
	paths := map[string]string{}
	leaves(t, "known.yaml", paths)
	brokerKeys := map[string]string{}
	leaves(t, "broker-keys.yaml", brokerKeys)
	for path := range brokerKeys {
		paths[path] = "scalar"
	}
	if len(paths) < 100 {
		t.Fatalf("only %d values", len(paths))
	}
	for path, kind := range paths {
		honoured := false
		for _, base := range bases {
			for _, value := range samples(kind) {
				honoured = honoured || outcome(t, base, map[string]any{path: value}) != unchanged[base]
			}
		}
		if !honoured {
			t.Errorf("%s is accepted and changes nothing", path)
		}
	}
}

// samples are values of a kind, of which at least one is not what a base has.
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

func leaves(t *testing.T, file string, found map[string]string) {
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
		for name, below := range tree {
			if deeper, ok := below.(map[string]any); ok {
				walk(prefix+name+".", deeper)
			} else {
				found[prefix+name], _ = below.(string)
			}
		}
	}
	walk("", tree)
}

// TestForeignValuesAreAnswered sets the values of other charts: each is refused with its cure, or told in the notes.
func TestForeignValuesAreAnswered(t *testing.T) {
	text, err := os.ReadFile(chartDirectory + "/files/foreign.yaml")
	if err != nil {
		t.Fatal(err)
	}
	foreign := map[string]struct {
		Cure, Note string
		Fine       []string
	}{}
	if err := yaml.UnmarshalStrict(text, &foreign); err != nil {
		t.Fatal(err)
	}
	cured, noted := map[string]any{}, map[string]any{}
	// What is off is taken, and what is fine.
	taken := []map[string]any{{}}
	for path, entry := range foreign {
		if (entry.Cure == "") == (entry.Note == "") {
			t.Errorf("%s needs a cure or a note", path)
		}
		if entry.Cure != "" {
			cured[path] = "on"
		} else {
			noted[path] = "on"
		}
		for round, value := range append([]string{""}, entry.Fine...) {
			if round == len(taken) {
				taken = append(taken, map[string]any{})
			}
			taken[round][path] = value
		}
	}
	refused, told := outcome(t, "default", cured), outcome(t, "default", noted)
	for path, entry := range foreign {
		if entry.Cure != "" && !strings.Contains(refused, "\n  * "+path+": "+entry.Cure+"\n") {
			t.Errorf("%s is not refused with its cure", path)
		}
		if !strings.Contains(told, entry.Note) {
			t.Errorf("%s is not in the notes", path)
		}
	}
	for _, changes := range append(taken, noted) {
		if got := outcome(t, "default", changes); strings.HasPrefix(got, "refused: ") {
			t.Error(got)
		}
	}
}
