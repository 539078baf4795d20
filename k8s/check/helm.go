// The Helm commands that the tests use, implemented with Helm's libraries.

package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/lint"
	"helm.sh/helm/v3/pkg/lint/support"
	"helm.sh/helm/v3/pkg/strvals"
)

// template implements `helm template RELEASE CHART`, with only the options that ../golden and ../run use.
func template(args []string) (string, error) {
	var sets, apis []string
	options := flag.NewFlagSet("template", flag.ContinueOnError)
	namespace := options.String("namespace", "default", "")
	valuesFile := options.String("f", os.DevNull, "")
	skipTests := options.Bool("skip-tests", false, "")
	options.Func("set", "", func(value string) error { sets = append(sets, value); return nil })
	options.Func("api-versions", "", func(value string) error { apis = append(apis, value); return nil })
	names, err := parse(options, args)
	if err != nil {
		return "", err
	}
	if len(names) != 2 {
		return "", errors.New("template requires a release and a chart")
	}
	values, err := chartutil.ReadValuesFile(*valuesFile)
	if err != nil {
		return "", err
	}
	for _, value := range sets {
		if err := strvals.ParseInto(value, values); err != nil {
			return "", fmt.Errorf("--set %s: %w", value, err)
		}
	}
	result, err := renderDirectory(names[1], names[0], *namespace, values, apis...)
	if err != nil {
		return "", err
	}
	return result.text(!*skipTests), nil
}

// parse returns the positional arguments. Like Helm, it accepts options after them.
func parse(options *flag.FlagSet, args []string) (positional []string, err error) {
	for len(args) > 0 && err == nil {
		if strings.HasPrefix(args[0], "-") {
			err = options.Parse(args)
			args = options.Args()
		} else {
			positional, args = append(positional, args[0]), args[1:]
		}
	}
	return positional, err
}

// notes returns the installation notes, which the Helm CLI can print only with a cluster.
func notes(chartDirectory, release, namespace, valuesFile string) (string, error) {
	values, err := chartutil.ReadValuesFile(valuesFile)
	if err != nil {
		return "", err
	}
	result, err := renderDirectory(chartDirectory, release, namespace, values)
	if err != nil {
		return "", err
	}
	return result.notes + "\n", nil
}

func renderDirectory(directory, release, namespace string, values map[string]any, apis ...string) (*rendered, error) {
	loaded, err := loader.Load(directory)
	if err != nil {
		return nil, err
	}
	return render(loaded, release, namespace, values, apis...)
}

// lintStrictly implements `helm lint --strict`, which treats warnings as errors.
func lintStrictly(chartDirectory string) (string, error) {
	linter := lint.AllWithKubeVersion(chartDirectory, map[string]any{}, "default", kubeVersion)
	var output strings.Builder
	for _, message := range linter.Messages {
		fmt.Fprintln(&output, message)
	}
	if linter.HighestSeverity >= support.WarningSev {
		return output.String(), fmt.Errorf("%s failed linting", chartDirectory)
	}
	return output.String(), nil
}
