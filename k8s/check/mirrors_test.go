// Tests the value mirrors.

package main

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func mirrorList(changes ...values) (list []any) {
	for _, change := range changes {
		list = append(list, map[string]any(values{"name": "old", "from": "a:9092"}.with(change)))
	}
	return list
}

func TestMirrorValuesReachTheCommandUnchanged(t *testing.T) {
	pattern := "-it's \"$(PASSWORDS)\" `id`; a\\.b$$\n.*"
	mirrors := mirrorList(values{"topics": pattern, "groups": ""}, values{"name": "other", "exclude": "tmp.*", "topics": nil})
	provisioning := map[string]any{"enabled": true, "topics": []any{map[string]any{"name": "a"}}}
	result, err := render(load(t), "kafka", "kafka", map[string]any{"mirrors": mirrors, "provisioning": provisioning})
	if err != nil {
		t.Fatal(err)
	}
	objects, _ := decode(result.text(true))
	pods := collect(objects).workloads
	job := pods[slices.IndexFunc(pods, func(pod workload) bool { return pod.name == "kafka-provisioning" })].spec.Containers[0]
	// The first attempt to create a mirror fails.
	tools := `sleep() { :; }; ottla() { [ $1 != cub ] || return 0; [ -n "$tried" ] || { tried=1; return 1; }; printf '<%s>' "$@"; echo; }` + "\n"
	args := []string{job.Command[1], tools + strings.ReplaceAll(job.Command[2], "exec ", ""), job.Command[3]}
	kubelet := strings.NewReplacer("$$", "$", "$(PASSWORDS)", "hunter2")
	for _, arg := range job.Args {
		args = append(args, kubelet.Replace(arg))
	}
	output, err := exec.Command(job.Command[0], args...).CombinedOutput()
	want := "<mirror><create><old><--exclude=><--from=a:9092><--groups=><--topics=" + pattern + "><--update>\n" +
		"<mirror><create><other><--exclude=tmp.*><--from=a:9092><--groups=.*><--topics=.*><--update>\n" +
		"<topic><apply><-f></topics/topics.yaml>\n"
	if err != nil || string(output) != want {
		t.Errorf("%v: %s", err, output)
	}
}

func TestMirrorMistakesAreRejected(t *testing.T) {
	for _, test := range []struct {
		mirrors []any
		problem string
	}{
		{[]any{"user:hunter2@a:9092"}, "mirrors[0]: expected a map"},
		{[]any{map[string]any{"name": "old"}}, "mirrors[0].from: set it"},
		{mirrorList(values{"name": nil}), "mirrors[0].name: set it"},
		{mirrorList(values{"name": "--help"}), "mirrors[0].name: set it"},
		{mirrorList(values{"name": 0}), "mirrors[0].name:"},
		{mirrorList(nil, nil), "mirrors[1].name: another mirror"},
		{mirrorList(values{"from": "a:9092,b"}), "mirrors[0].from: set it"},
		{mirrorList(values{"from": "a:99999"}), "mirrors[0].from: set it"},
		{mirrorList(values{"from": "user:hunter2@a:9092"}), "mirrors[0].from: set it"},
		{mirrorList(values{"password": "hunter2"}), "mirrors[0].password: unknown key"},
		{mirrorList(values{"topics": []any{"a"}}), "mirrors[0].topics: expected a string"},
		{mirrorList(values{"groups": false}), "mirrors[0].groups: expected a string"},
		{mirrorList(values{"topics": "*"}), "mirrors[0].topics: got"},
		{mirrorList(values{"existingSecret": "sasl.password=hunter2"}), "mirrors[0].existingSecret:"},
		{mirrorList(make([]values, 17)...), "mirrors: a cluster can have at most 16"},
	} {
		output := renderOutput(t, "default", values{"mirrors": test.mirrors})
		if !strings.Contains(output, "\n  * "+test.problem) || strings.Contains(output, "hunter2") {
			t.Errorf("%v: %.400s", test.mirrors, output)
		}
	}
}
