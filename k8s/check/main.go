// Command check decodes Kubernetes objects as strictly as the API server and checks the references between the objects
// of each file. It also runs Helm's and kustomize's libraries, so that the tests need neither binary nor a cluster.
//
//	check FILE...                                checks every object in each file
//	check template RELEASE CHART [OPTION...]     equivalent to `helm template`
//	check lint --strict CHART                    equivalent to `helm lint --strict`
//	check -kustomize DIR                         equivalent to `kustomize build`
//	check -notes CHART RELEASE NAMESPACE VALUES  prints the installation notes
//	check -data FILE KEY                         prints a key of the ConfigMap in a file
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	core "k8s.io/api/core/v1"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

func main() {
	text, err := run(os.Args[1:])
	fmt.Print(text)
	if err != nil {
		fmt.Fprintln(os.Stderr, strings.TrimSpace(err.Error()))
		os.Exit(1)
	}
}

func run(args []string) (string, error) {
	switch {
	case len(args) > 0 && args[0] == "template":
		return template(args[1:])
	case len(args) == 3 && args[0] == "lint" && args[1] == "--strict":
		return lintStrictly(args[2])
	case len(args) == 2 && args[0] == "-kustomize":
		return kustomize(args[1])
	case len(args) == 5 && args[0] == "-notes":
		return notes(args[1], args[2], args[3], args[4])
	case len(args) == 3 && args[0] == "-data":
		return configMapValue(args[1], args[2])
	case len(args) > 0 && !strings.HasPrefix(args[0], "-"):
		return checkFiles(args)
	}
	return "", errors.New("check: invalid arguments; see the usage at the top of main.go")
}

func kustomize(directory string) (string, error) {
	built, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), directory)
	if err != nil {
		return "", err
	}
	text, err := built.AsYaml()
	return string(text), err
}

func configMapValue(file, key string) (string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	objects, _ := decode(string(text))
	for _, object := range objects {
		if o, ok := object.(*core.ConfigMap); ok && o.Data[key] != "" {
			return o.Data[key], nil
		}
	}
	return "", fmt.Errorf("%s: no ConfigMap with a key %s", file, key)
}

func checkFiles(files []string) (string, error) {
	total := 0
	var failures []error
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		objects, problems := decode(string(text))
		problems = append(problems, checkReferences(objects)...)
		if len(objects) == 0 && len(problems) == 0 {
			problems = append(problems, "contains no objects")
		}
		for _, problem := range problems {
			failures = append(failures, fmt.Errorf("%s: %s", file, problem))
		}
		total += len(objects)
	}
	return fmt.Sprintf("%d objects in %d files\n", total, len(files)), errors.Join(failures...)
}
