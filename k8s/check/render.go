// Chart rendering without a cluster.

package main

import (
	_ "embed"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"helm.sh/helm/v3/pkg/chart"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	"helm.sh/helm/v3/pkg/release"
	"helm.sh/helm/v3/pkg/releaseutil"
)

//go:embed go.mod
var goMod string

// kubeVersion is the Kubernetes version to render for: the newest that the libraries support.
var kubeVersion = func() *chartutil.KubeVersion {
	minor := regexp.MustCompile(`k8s\.io/api v0\.(\d+)`).FindStringSubmatch(goMod)[1]
	return &chartutil.KubeVersion{Version: "v1." + minor + ".0", Major: "1", Minor: minor}
}()

// rendered holds the manifests in Helm's install order, the hooks and the installation notes.
type rendered struct {
	manifests []releaseutil.Manifest
	hooks     []*release.Hook
	notes     string
}

// render follows the steps of Helm's pkg/action. Importing that would pull in cluster, registry and database clients.
func render(loaded *chart.Chart, name, namespace string, values map[string]any, apis ...string) (*rendered, error) {
	if err := chartutil.ValidateReleaseName(name); err != nil {
		return nil, fmt.Errorf("release name %q: %w", name, err)
	}
	if required := loaded.Metadata.KubeVersion; required != "" && !chartutil.IsCompatibleRange(required, kubeVersion.Version) {
		return nil, fmt.Errorf("the chart requires Kubernetes %s, got %s", required, kubeVersion.Version)
	}
	if err := chartutil.ProcessDependenciesWithMerge(loaded, values); err != nil {
		return nil, err
	}
	capabilities := chartutil.DefaultCapabilities.Copy()
	capabilities.KubeVersion = *kubeVersion
	capabilities.APIVersions = slices.Concat(capabilities.APIVersions, apis)
	options := chartutil.ReleaseOptions{Name: name, Namespace: namespace, Revision: 1, IsInstall: true}
	input, err := chartutil.ToRenderValues(loaded, values, options, capabilities)
	if err != nil {
		return nil, err
	}
	files, err := engine.Render(loaded, input)
	if err != nil {
		return nil, err
	}
	result := &rendered{notes: files[path.Join(loaded.Name(), "templates", "NOTES.txt")]}
	maps.DeleteFunc(files, func(name, _ string) bool { return path.Base(name) == "NOTES.txt" })
	result.hooks, result.manifests, err = releaseutil.SortManifests(files, nil, releaseutil.InstallOrder)
	return result, err
}

// text returns the output of `helm template`.
func (result *rendered) text(withTests bool) string {
	var text strings.Builder
	for _, manifest := range result.manifests {
		fmt.Fprintf(&text, "---\n# Source: %s\n%s\n", manifest.Name, manifest.Content)
	}
	for _, hook := range result.hooks {
		if withTests || !slices.Contains(hook.Events, release.HookTest) {
			fmt.Fprintf(&text, "---\n# Source: %s\n%s\n", hook.Path, hook.Manifest)
		}
	}
	return text.String()
}
