// Package scheme registers the API groups that the chart and the examples use. If decoding fails with "no kind", add the
// group here. Helm treats these groups as the cluster's API versions; --api-versions adds to them.
package scheme

import (
	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	rbac "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
)

var (
	Scheme  = runtime.NewScheme()
	builder = runtime.SchemeBuilder{
		apps.AddToScheme, batch.AddToScheme, core.AddToScheme, networking.AddToScheme, policy.AddToScheme, rbac.AddToScheme,
	}
	AddToScheme = builder.AddToScheme
)

func init() { utilruntime.Must(AddToScheme(Scheme)) }
