// Package discovery is a stub whose calls all fail with rest.ErrNoCluster.
package discovery

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
)

type DiscoveryClient struct{}

func NewDiscoveryClientForConfig(*rest.Config) (*DiscoveryClient, error) {
	return nil, rest.ErrNoCluster
}

func (*DiscoveryClient) ServerResourcesForGroupVersion(string) (*metav1.APIResourceList, error) {
	return nil, rest.ErrNoCluster
}
