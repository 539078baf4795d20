// Checks of object names, labels and the references between objects.

package main

import (
	"fmt"
	"slices"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// nameLabel is the label that users select by, as in `kubectl get pods,svc,pvc -l app.kubernetes.io/name=kafka`.
const nameLabel = "app.kubernetes.io/name"

// workload is a Pod, or an object with a pod template.
type workload struct {
	name   string
	labels map[string]string
	spec   *core.PodSpec
	claims []core.PersistentVolumeClaim
}

type checker struct {
	workloads  []workload
	services   []*core.Service
	configMaps map[string]bool
	problems   []string
}

// checkReferences returns the broken references, such as selectors that match nothing and missing ports or volumes.
func checkReferences(objects []any) []string {
	c := collect(objects)
	for _, object := range objects {
		c.checkObject(object)
	}
	for _, workload := range c.workloads {
		c.checkPod(workload)
	}
	return c.problems
}

func collect(objects []any) *checker {
	c := &checker{configMaps: map[string]bool{}}
	for _, object := range objects {
		switch o := object.(type) {
		case *apps.StatefulSet:
			template := &o.Spec.Template
			c.workloads = append(c.workloads, workload{o.Name, template.Labels, &template.Spec, o.Spec.VolumeClaimTemplates})
		case *apps.Deployment:
			template := &o.Spec.Template
			c.workloads = append(c.workloads, workload{o.Name, template.Labels, &template.Spec, nil})
		case *batch.Job:
			template := &o.Spec.Template
			c.workloads = append(c.workloads, workload{o.Name, template.Labels, &template.Spec, nil})
		case *core.Pod:
			c.workloads = append(c.workloads, workload{o.Name, o.Labels, &o.Spec, nil})
		case *core.Service:
			c.services = append(c.services, o)
		case *core.ConfigMap:
			c.configMaps[o.Name] = true
		}
	}
	return c
}

func (c *checker) problem(format string, arguments ...any) {
	c.problems = append(c.problems, fmt.Sprintf(format, arguments...))
}

func (c *checker) checkObject(object any) {
	if o, ok := object.(metav1.Object); ok {
		for _, violation := range metavalidation.ValidateLabels(o.GetLabels(), field.NewPath(o.GetName(), "labels")) {
			c.problem("%v", violation)
		}
		for _, violation := range validation.IsDNS1123Subdomain(o.GetName()) {
			c.problem("name %q: %s", o.GetName(), violation)
		}
	}
	switch o := object.(type) {
	case *core.Service:
		c.checkService(o)
	case *apps.StatefulSet:
		c.checkStatefulSet(o)
	case *apps.Deployment:
		c.checkSelector("Deployment "+o.Name, o.Spec.Selector)
	case *policy.PodDisruptionBudget:
		c.checkSelector("PodDisruptionBudget "+o.Name, o.Spec.Selector)
	case *networking.NetworkPolicy:
		c.checkSelector("NetworkPolicy "+o.Name, &o.Spec.PodSelector)
		for _, rule := range o.Spec.Ingress {
			for _, port := range rule.Ports {
				c.checkNamedPort("NetworkPolicy "+o.Name, port.Port, &o.Spec.PodSelector)
			}
		}
	case *monitoring.ServiceMonitor:
		c.checkMonitor(o)
	}
}

func (c *checker) checkService(service *core.Service) {
	for _, violation := range validation.IsDNS1035Label(service.Name) {
		c.problem("Service %q: %s", service.Name, violation)
	}
	selector := &metav1.LabelSelector{MatchLabels: withoutPodName(service.Spec.Selector)}
	c.checkSelector("Service "+service.Name, selector)
	for _, port := range service.Spec.Ports {
		c.checkNamedPort("Service "+service.Name, &port.TargetPort, selector)
	}
}

// withoutPodName removes the label that the StatefulSet controller adds, which is not in the pod template.
func withoutPodName(selector map[string]string) map[string]string {
	kept := map[string]string{}
	for name, value := range selector {
		if name != "statefulset.kubernetes.io/pod-name" {
			kept[name] = value
		}
	}
	return kept
}

func (c *checker) checkStatefulSet(set *apps.StatefulSet) {
	c.checkSelector("StatefulSet "+set.Name, set.Spec.Selector)
	headless := slices.ContainsFunc(c.services, func(service *core.Service) bool {
		return service.Name == set.Spec.ServiceName && service.Spec.ClusterIP == core.ClusterIPNone
	})
	if !headless {
		c.problem("StatefulSet %s: there is no headless Service %s", set.Name, set.Spec.ServiceName)
	}
	for _, claim := range set.Spec.VolumeClaimTemplates {
		if claim.Labels[nameLabel] == "" {
			c.problem("claim %s has no label %s", claim.Name, nameLabel)
		}
	}
}

func (c *checker) checkMonitor(monitor *monitoring.ServiceMonitor) {
	selector, err := metav1.LabelSelectorAsSelector(&monitor.Spec.Selector)
	if err != nil {
		c.problem("ServiceMonitor %s: %v", monitor.Name, err)
		return
	}
	for _, endpoint := range monitor.Spec.Endpoints {
		matching := 0
		for _, service := range c.services {
			hasPort := slices.ContainsFunc(service.Spec.Ports, func(port core.ServicePort) bool { return port.Name == endpoint.Port })
			if selector.Matches(labels.Set(service.Labels)) && hasPort {
				matching++
			}
		}
		if matching != 1 {
			c.problem("ServiceMonitor %s: matches %d Services with port %s; expected 1, so that each series is scraped once", monitor.Name, matching, endpoint.Port)
		}
	}
}

func (c *checker) selected(selector *metav1.LabelSelector) ([]workload, error) {
	matcher, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		return nil, err
	}
	var matches []workload
	for _, workload := range c.workloads {
		if !matcher.Empty() && matcher.Matches(labels.Set(workload.labels)) {
			matches = append(matches, workload)
		}
	}
	return matches, nil
}

// checkSelector requires matching workloads of exactly one component, such as both pools of brokers. A selector that also matched
// the test pod would route clients to it.
func (c *checker) checkSelector(owner string, selector *metav1.LabelSelector) {
	matches, err := c.selected(selector)
	components := map[string]bool{}
	for _, workload := range matches {
		components[workload.labels["app.kubernetes.io/component"]] = true
	}
	if err != nil {
		c.problem("%s: %v", owner, err)
	} else if len(components) != 1 {
		c.problem("%s selects the pods of %d components", owner, len(components))
	}
}

func (c *checker) checkNamedPort(owner string, port *intstr.IntOrString, selector *metav1.LabelSelector) {
	matches, _ := c.selected(selector)
	if port == nil || port.Type != intstr.String || len(matches) == 0 {
		return
	}
	if !slices.ContainsFunc(matches, func(match workload) bool { return slices.Contains(portNames(match.spec), port.StrVal) }) {
		c.problem("%s: no container of %s has a port %s", owner, matches[0].name, port.StrVal)
	}
}

func portNames(spec *core.PodSpec) (names []string) {
	for _, container := range spec.Containers {
		for _, port := range container.Ports {
			names = append(names, port.Name)
		}
	}
	return names
}
