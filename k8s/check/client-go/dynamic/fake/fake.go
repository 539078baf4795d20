// Package fake is an in-memory dynamic client that serves the objects supplied by a test.
package fake

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
)

type cluster []runtime.Object

// resourceClient serves item kind, in item namespace or in all.
type resourceClient struct {
	kind schema.GroupVersionResource
	list unstructured.UnstructuredList
}

func NewSimpleDynamicClient(_ *runtime.Scheme, stored ...runtime.Object) dynamic.Interface {
	return cluster(stored)
}

func (stored cluster) Resource(kind schema.GroupVersionResource) dynamic.NamespaceableResourceInterface {
	client := resourceClient{kind: kind}
	for _, object := range stored {
		item := object.(*unstructured.Unstructured)
		if resource, _ := meta.UnsafeGuessKindToResource(item.GroupVersionKind()); resource == kind {
			client.list.Items = append(client.list.Items, *item)
		}
	}
	return client
}

func (client resourceClient) Namespace(namespace string) dynamic.ResourceInterface {
	namespaced := resourceClient{kind: client.kind}
	for _, item := range client.list.Items {
		if item.GetNamespace() == namespace {
			namespaced.list.Items = append(namespaced.list.Items, item)
		}
	}
	return namespaced
}

func (client resourceClient) Get(_ context.Context, name string, _ metav1.GetOptions, _ ...string) (*unstructured.Unstructured, error) {
	for _, item := range client.list.Items {
		if item.GetName() == name {
			return &item, nil
		}
	}
	return nil, apierrors.NewNotFound(client.kind.GroupResource(), name)
}

func (client resourceClient) List(context.Context, metav1.ListOptions) (*unstructured.UnstructuredList, error) {
	return &client.list, nil
}
