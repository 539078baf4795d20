// Strict decoding of YAML streams into Kubernetes, Dapr and kustomize objects.

package main

import (
	"fmt"
	"regexp"
	"strings"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/yaml"
)

var (
	separator     = regexp.MustCompile(`(?m)^---.*$`)
	strictDecoder = func() runtime.Decoder {
		utilruntime.Must(monitoring.AddToScheme(scheme.Scheme))
		return serializer.NewCodecFactory(scheme.Scheme, serializer.EnableStrict).UniversalDeserializer()
	}()
)

// These types follow Dapr's reference documentation. Importing Dapr's own would pull in all of Dapr.
type (
	objectHeader struct {
		APIVersion string `json:"apiVersion"`
		Kind       string `json:"kind"`
		Metadata   struct {
			Name      string            `json:"name"`
			Namespace string            `json:"namespace"`
			Labels    map[string]string `json:"labels"`
		} `json:"metadata"`
		Scopes []string `json:"scopes"`
	}
	daprComponent struct {
		objectHeader `json:",inline"`
		Spec         struct {
			Type         string `json:"type"`
			Version      string `json:"version"`
			IgnoreErrors bool   `json:"ignoreErrors"`
			InitTimeout  string `json:"initTimeout"`
			Metadata     []struct {
				Name  string `json:"name"`
				Value any    `json:"value"`
			} `json:"metadata"`
		} `json:"spec"`
	}
	daprSubscription struct {
		objectHeader `json:",inline"`
		Spec         struct {
			PubsubName      string            `json:"pubsubname"`
			Topic           string            `json:"topic"`
			Metadata        map[string]string `json:"metadata"`
			DeadLetterTopic string            `json:"deadLetterTopic"`
			Routes          struct {
				Default string `json:"default"`
				Rules   []struct {
					Match string `json:"match"`
					Path  string `json:"path"`
				} `json:"rules"`
			} `json:"routes"`
		} `json:"spec"`
	}
)

// customKinds has a constructor for each kind that is not registered in the scheme.
var customKinds = map[string]func() any{
	// tests/clients/kubernetes gives the CRDs to an API server.
	"apiextensions.k8s.io/v1 CustomResourceDefinition": func() any { return new(map[string]any) },
	"dapr.io/v1alpha1 Component":                       func() any { return new(daprComponent) },
	"dapr.io/v2alpha1 Subscription":                    func() any { return new(daprSubscription) },
	"kustomize.config.k8s.io/v1beta1 Kustomization":    func() any { return new(types.Kustomization) },
}

// decode returns the objects of a YAML stream, and a problem for each with an unknown, duplicate or mistyped field.
func decode(text string) (objects []any, problems []string) {
	for _, document := range separator.Split(text, -1) {
		header := new(objectHeader)
		if err := yaml.Unmarshal([]byte(document), header); err != nil {
			problems = append(problems, err.Error())
			continue
		}
		if header.Kind == "" {
			if strings.TrimSpace(stripComments(document)) != "" {
				problems = append(problems, fmt.Sprintf("not an object: %.60q", document))
			}
			continue
		}
		object, err := decodeOne(document, header)
		if err != nil {
			problems = append(problems, fmt.Sprintf("%s %s: %v", header.Kind, header.Metadata.Name, err))
			continue
		}
		objects = append(objects, object)
	}
	return objects, problems
}

func decodeOne(document string, header *objectHeader) (any, error) {
	if newObject, ok := customKinds[header.APIVersion+" "+header.Kind]; ok {
		object := newObject()
		return object, yaml.UnmarshalStrict([]byte(document), object)
	}
	object, _, err := strictDecoder.Decode([]byte(document), nil, nil)
	return object, err
}

func stripComments(document string) string {
	return regexp.MustCompile(`(?m)^\s*#.*$`).ReplaceAllString(document, "")
}
