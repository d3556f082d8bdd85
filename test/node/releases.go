package node

import (
	"fmt"
	"time"
)

const (
	web = "Deployment/web"

	releaseValues = `services: {
  api: {settings: {DELAY: 20ms}, env: {LOG_LEVEL: info}},
  web: {settings: {TIMEOUT: 3s, BANNER: autumn, PAGE_SIZE: 20}, env: {CALLS: "http://api:8080/order", BATCH: 10, LOG_LEVEL: info}}}`
	// harmlessValues are the other changes of a release.
	harmlessValues = " --set tag=1.1.0,services.web.settings.BANNER=winter,services.web.settings.PAGE_SIZE=50,services.web.env.BATCH=25" +
		",services.web.env.LOG_LEVEL=warn,services.api.env.LOG_LEVEL=warn,services.api.resources.limits.memory=200Mi"

	wrongVariable = " --set services.web.env.CALLS=http://api:9090/order"
	wrongSetting  = " --set services.web.settings.CALLS=http://api:9090/order"
	replaceWeb    = "kubectl delete pod -l app=web --wait=false"
)

// applyProxy returns a script that applies a Deployment without telemetry.
func applyProxy(name, labels, upstream string) string {
	return apply(fmt.Sprintf(`{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": %q}, "spec": {
		"selector": {"matchLabels": {%s}}, "template": {"metadata": {"labels": {%[2]s}},
		"spec": {"containers": [{"name": "app", "image": "test.example/app:1.0.0", "args": ["proxy", %q]}]}}}}`, name, labels, upstream))
}

// releaseScenarios returns the faults that releases, controllers and policies cause, and those that take effect later.
func releaseScenarios() []scenario {
	return []scenario{
		// Edits that take effect later.
		{
			name: "old-configmap-edit", plant: "render" + wrongSetting + " | kubectl apply -f -", inject: replaceWeb,
			object: "ConfigMap/web", field: "data.CALLS", isFixed: true,
		},
		{
			name: "limit-range", inject: replaceWeb, object: "LimitRange/sizes", field: ".max.memory", isFixed: true,
			prepare: apply(`{"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "sizes"}, "spec": {"limits": [{"type": "Pod", "max": {"memory": "1Gi"}}]}}`),
			plant:   `kubectl patch limitrange sizes -p '{"spec": {"limits": [{"type": "Pod", "max": {"memory": "64Mi"}}]}}'`,
		},

		// Reconcilers.
		{
			name: "flux", values: releaseValues, install: "flux a a", inject: "flux b a" + wrongVariable, undo: "flux b b" + wrongVariable,
			object: web, field: "env[CALLS].value", step: "in https://git.test.example/fleet, under apps/shop", isFixed: true,
		},
		{
			name: "argo-cd", install: "argo a a", inject: "argo b a" + wrongSetting + restart + "web", undo: "argo b a" + wrongSetting,
			object: "ConfigMap/web", field: "data.CALLS", step: "argocd app sync shop",
		},
		{
			name: "custom-resource", install: "operate Shop http://api:8080", inject: "operate Shop http://api:9090",
			object: "Shop/main", field: "spec.backend",
		},
		{
			name: "unreadable-resource", install: "operate Store http://api:8080", inject: "operate Store http://api:9090",
			object: "Store/main",
		},

		// Releases.
		{
			name: "helm-timeout", values: releaseValues, install: "release 1.0.0", inject: "release 1.1.0" + harmlessValues + ",services.web.settings.TIMEOUT=5ms",
			object: "ConfigMap/web", field: "data.TIMEOUT", step: "helm rollback shop --namespace helm-timeout", isFixed: true,
		},
		{
			name: "helm-variable", values: releaseValues, install: "release 1.0.0",
			inject: "release 1.1.0" + harmlessValues + ",services.web.env.CALLS=http://api:8080/v2/order",
			object: web, field: "env[CALLS].value", step: "helm rollback shop --namespace helm-variable", isFixed: true,
		},
		{
			name: "helm-undecided", values: releaseValues, install: "release 1.0.0", inject: "release 2.0.0" + harmlessValues + ",services.api.tag=2.0.0",
			object: api, candidate: ".image", step: "helm rollback shop --namespace helm-undecided",
		},

		// Configuration files.
		{
			name: "hashed-configmap", values: "services: {web: {hashed: true}}", install: "prune", inject: "prune" + wrongSetting + ",services.web.settings.BANNER=winter",
			object: "ConfigMap/web-", field: "data.CALLS", workload: "web", isFixed: true,
		},
		{
			name: "config-line", values: "services: {web: {file: 'http://api:8080/order'}}",
			inject: "render --set services.web.file=http://api:9090/order | kubectl apply -f -" + restart + "web",
			object: "ConfigMap/web", field: "data.application.yaml", isFixed: true,
		},
		{
			name: "corefile", values: "resolver: 10.96.0.10", hasTwin: true, object: "ConfigMap/coredns", field: "data.Corefile", isFixed: true,
			prepare: "kubectl apply -f testdata/coredns.yaml; kubectl rollout status deployment coredns --timeout=3m",
			inject:  "sed s/cluster.local/cluster.lokal/ testdata/coredns.yaml | kubectl apply -f -" + restart + "coredns",
		},

		// Pods.
		{
			name: "storage-eviction", values: "services: {api: {settings: {SPOOL_KIB: 100}}}", observation: 4 * time.Minute,
			inject: "kubectl set resources deployment api --limits=ephemeral-storage=4Mi", object: api, field: "resources.limits.ephemeral-storage",
		},
		{
			name: "statefulset-variable", values: "services: {web: {kind: StatefulSet}}", inject: "kubectl set env statefulset web CALLS=http://api:9090/order",
			object: "StatefulSet/web", field: "env[CALLS].value",
		},
		{
			name: "sidecar-argument", values: "services: {web: {upstream: 'http://api:8080', settings: {CALLS: 'http://127.0.0.1:15001/order'}}}",
			inject: "render --set services.web.upstream=http://api:9090 | kubectl apply -f -", object: web, field: "initContainers[proxy].args[1]",
		},
		{
			name: "resize", values: "services: {api: {settings: {WORK: 10}, resources: {limits: {cpu: 500m}}}}",
			inject: `kubectl patch "$(kubectl get pod -l app=api -o name)" --subresource resize -p '{"spec": {"containers": [{"name": "app", "resources": {"limits": {"cpu": "30m"}}}]}}'`,
			object: "Pod/api-", field: "resources.limits.cpu", isFixed: true,
		},
		{
			name: "rotated-secret", values: "services: {api: {key: true}, web: {key: true}}", object: "Secret/api-key",
			prepare: "kubectl create secret generic api-key --from-literal=key=" + credential,
			inject:  `kubectl patch secret api-key -p '{"stringData": {"key": "new-` + credential + `"}}'` + replace,
		},

		// Workloads without telemetry.
		{
			name: "proxy-argument", values: "services: {web: {settings: {CALLS: 'http://gateway/order'}}}", object: "Deployment/gateway", field: "args[1]",
			prepare: applyProxy("gateway", `"app": "gateway"`, "http://api:8080") + "; kubectl expose deployment gateway --port 80 --target-port 15001",
			inject:  applyProxy("gateway", `"app": "gateway"`, "http://api:9090"),
		},
		{
			// Only new connections reach the worker. With lasting ones, chance decides whether enough requests fail.
			name: "shared-labels", values: "services: {api: {settings: {CONNECTION_USES: 2}}}",
			inject: applyProxy("worker", `"app": "api", "tier": "stable", "role": "worker"`, "http://unused") + "; kubectl scale deployment worker --replicas 4",
			object: "Deployment/worker", field: "metadata.labels", isFixed: true,
		},
		{
			name: "batch-load", values: "services: {api: {settings: {WORK: 10}, resources: {limits: {cpu: 100m}}}}", object: "Job/export",
			inject: apply(`{"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "export"}, "spec": {"template": {"spec": {"restartPolicy": "Never",
				"containers": [{"name": "app", "image": "test.example/app:1.0.0", "args": ["load", "http://api:8080/order"]}]}}}}`),
		},

		// Policies.
		{
			name: "namespace-label", inject: "kubectl label namespace $NAMESPACE pod-security.kubernetes.io/enforce=restricted" + replace,
			object: "Namespace/namespace-label", field: "pod-security.kubernetes.io/enforce", isFixed: true,
		},
		{
			name: "admission-webhook", object: "ValidatingWebhookConfiguration/images", isFixed: true,
			inject: apply(`{"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration", "metadata": {"name": "images"},
				"webhooks": [{"name": "images.test.example", "admissionReviewVersions": ["v1"], "sideEffects": "None",
				"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "admission-webhook"}},
				"rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
				"clientConfig": {"service": {"namespace": "admission-webhook", "name": "policy"}}}]}`) + "; sleep 3" + replace,
		},
	}
}
