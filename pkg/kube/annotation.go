package kube

import (
	"slices"
	"strings"
)

// deployerDomains has the domains, with their subdomains, of the annotations in which deployment tools record a release.
var deployerDomains = []string{
	"app.kubernetes.io", "config.kubernetes.io", "kubectl.kubernetes.io", "config.k8s.io", "helm.sh", "argoproj.io", "fluxcd.io",
	"flagger.app", "k14s.io", "spinnaker.io", "cattle.io", "pulumi.com", "skaffold.dev", "tilt.dev", "werf.io", "gitlab.com",
	"banzaicloud.com", "checksum",
}

// statusAnnotations are written by the controllers of load balancers, or describe a release.
var statusAnnotations = []string{
	"kubernetes.io/change-cause", "kubernetes.io/description",
	"cloud.google.com/neg-status", "ingress.kubernetes.io/backends", "ingress.kubernetes.io/url-map", "ingress.kubernetes.io/redirect-url-map",
	"ingress.kubernetes.io/forwarding-rule", "ingress.kubernetes.io/https-forwarding-rule", "ingress.kubernetes.io/target-proxy",
	"ingress.kubernetes.io/https-target-proxy", "ingress.kubernetes.io/ssl-cert", "ingress.kubernetes.io/static-ip",
	"service.kubernetes.io/backend-service", "service.kubernetes.io/healthcheck", "service.kubernetes.io/firewall-rule",
	"service.kubernetes.io/firewall-rule-for-hc", "service.kubernetes.io/tcp-forwarding-rule", "service.kubernetes.io/udp-forwarding-rule",
	"metallb.io/ip-allocated-from-pool", "metallb.universe.tf/ip-allocated-from-pool", "kubernetes.digitalocean.com/load-balancer-id",
}

// HasRoutingAnnotations reports whether ingress controllers and load balancers take settings, such as
// rewrites and timeouts, from the annotations of a kind.
func HasRoutingAnnotations(kind string) bool { return kind == "Ingress" || kind == "Service" }

// routingMetadata returns the metadata of a manifest with only the annotations that may configure routing.
// It keeps an empty map, so that a patch adds single annotations and does not replace the others.
func routingMetadata(manifest map[string]any) map[string]any {
	all, exists := nestedMap(manifest, "metadata", "annotations")
	if !exists {
		return map[string]any{}
	}

	annotations := map[string]any{}

	for key, value := range all {
		if mayConfigureRouting(key) {
			annotations[key] = value
		}
	}

	return map[string]any{"annotations": annotations}
}

func mayConfigureRouting(key string) bool {
	// Kubernetes reserves the keys without a prefix for users, so no controller reads them.
	domain, _, hasPrefix := strings.Cut(key, "/")
	if !hasPrefix || slices.Contains(statusAnnotations, key) {
		return false
	}

	for _, deployer := range deployerDomains {
		if strings.HasSuffix("."+domain, "."+deployer) {
			return false
		}
	}

	return true
}
