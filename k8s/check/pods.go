// Checks of pod specs: volumes, probes and security contexts.

package main

import (
	"slices"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// checkPod checks the references in a pod spec and its compliance with the restricted Pod Security Standard.
func (c *checker) checkPod(workload workload) {
	if workload.labels[nameLabel] == "" {
		c.problem("pods of %s have no label %s", workload.name, nameLabel)
	}
	var volumes []string
	for _, volume := range workload.spec.Volumes {
		volumes = append(volumes, volume.Name)
		if source := volume.ConfigMap; source != nil && len(c.configMaps) > 0 && !c.configMaps[source.Name] {
			c.problem("%s mounts a ConfigMap %s that does not exist", workload.name, source.Name)
		}
	}
	for _, claim := range workload.claims {
		if slices.Contains(volumes, claim.Name) {
			c.problem("%s has a volume and a claim %s", workload.name, claim.Name)
		}
		volumes = append(volumes, claim.Name)
	}
	for _, container := range workload.spec.Containers {
		for _, mount := range container.VolumeMounts {
			if !slices.Contains(volumes, mount.Name) {
				c.problem("%s mounts a volume %s that does not exist", workload.name, mount.Name)
			}
		}
		c.checkProbes(workload, container)
		c.checkRestricted(workload, container)
	}
}

func (c *checker) checkProbes(workload workload, container core.Container) {
	for _, probe := range []*core.Probe{container.LivenessProbe, container.ReadinessProbe, container.StartupProbe} {
		if probe == nil || probe.HTTPGet == nil || probe.HTTPGet.Port.Type != intstr.String {
			continue
		}
		if !slices.Contains(portNames(workload.spec), probe.HTTPGet.Port.StrVal) {
			c.problem("%s is probed on a port %s that it does not have", workload.name, probe.HTTPGet.Port.StrVal)
		}
	}
}

func (c *checker) checkRestricted(workload workload, container core.Container) {
	pod, containerContext := workload.spec.SecurityContext, container.SecurityContext
	if containerContext == nil || pod == nil {
		c.problem("container %s of %s has no security context", container.Name, workload.name)
		return
	}
	isTrue := func(flag *bool) bool { return flag != nil && *flag }
	isFalse := func(flag *bool) bool { return flag != nil && !*flag }
	rules := map[string]bool{
		"runAsNonRoot":                       isTrue(pod.RunAsNonRoot) || isTrue(containerContext.RunAsNonRoot),
		"seccompProfile RuntimeDefault":      pod.SeccompProfile != nil && pod.SeccompProfile.Type == core.SeccompProfileTypeRuntimeDefault,
		"readOnlyRootFilesystem":             isTrue(containerContext.ReadOnlyRootFilesystem),
		"no allowPrivilegeEscalation":        isFalse(containerContext.AllowPrivilegeEscalation),
		"capabilities.drop ALL":              containerContext.Capabilities != nil && slices.Contains(containerContext.Capabilities.Drop, "ALL") && containerContext.Capabilities.Add == nil,
		"enableServiceLinks false":           isFalse(workload.spec.EnableServiceLinks),
		"automountServiceAccountToken false": container.Name == "reconciler" || isFalse(workload.spec.AutomountServiceAccountToken),
		"a memory limit":                     !container.Resources.Limits.Memory().IsZero(),
	}
	for rule, holds := range rules {
		if !holds {
			c.problem("container %s of %s lacks %s", container.Name, workload.name, rule)
		}
	}
}
