package node

import (
	"fmt"
	"time"
)

// The harmless edits beside a fault, each with the script that fails if it was reverted.
const (
	newImage, hasNewImage = "kubectl set image deployment api app=test.example/app:1.1.0",
		`[ "$(kubectl get deployment api -o 'jsonpath={..containers[0].image}')" = test.example/app:1.1.0 ]`
	newGreeting, hasNewGreeting = `kubectl patch configmap web -p '{"data": {"GREETING": "welcome"}}'`,
		`[ "$(kubectl get configmap web -o 'jsonpath={.data.GREETING}')" = welcome ]`
	newLogLevel, hasNewLogLevel = "kubectl set env deployment web LOG_LEVEL=debug; kubectl rollout status deployment web",
		"kubectl set env deployment web --list | grep LOG_LEVEL=debug"
)

// unreachableWebhook returns a script that creates a webhook for the pods of a namespace, whose server does not exist.
func unreachableWebhook(kind, namespace string) string {
	return apply(fmt.Sprintf(`{"apiVersion": "admissionregistration.k8s.io/v1", "kind": %q, "metadata": {"name": %q},
		"webhooks": [{"name": "%[2]s.test.example", "admissionReviewVersions": ["v1"], "sideEffects": "None",
		"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": %[2]q}},
		"rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
		"clientConfig": {"service": {"namespace": %[2]q, "name": "policy"}}}]}`, kind, namespace)) + "; sleep 3"
}

// revertScenarios returns faults that a plan or the command of the next step must end, each beside a harmless edit.
func revertScenarios() []scenario {
	return []scenario{
		{
			name: "quota-created", inject: "kubectl create quota pods --hard=pods=2; sleep 40; " + newImage, kept: hasNewImage,
			object: "ResourceQuota/pods", command: "kubectl delete resourcequota/pods --namespace quota-created --ignore-not-found && kubectl rollout restart", isFixed: true,
		},
		{
			name: "webhook-removed", inject: unreachableWebhook("ValidatingWebhookConfiguration", "webhook-removed") + "; " + newImage + replace, kept: hasNewImage,
			object: "ValidatingWebhookConfiguration/webhook-removed", command: "kubectl delete validatingwebhookconfiguration/webhook-removed",
			partialFix: "kubectl delete validatingwebhookconfiguration webhook-removed", isPasted: true,
		},
		{
			name: "daemonset-selector", values: "services: {api: {kind: DaemonSet}}", harmless: newLogLevel, kept: hasNewLogLevel,
			inject: `kubectl patch daemonset api -p '{"spec": {"template": {"spec": {"nodeSelector": {"disk": "ssd"}}}}}'`,
			object: "DaemonSet/api", field: "nodeSelector.disk", command: "kubectl patch daemonset/api", isFixed: true,
		},
		{
			name: "limit-default", values: "services: {api: {settings: {WORK: 10}}}", harmless: newGreeting, kept: hasNewGreeting,
			inject: apply(`{"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "sizes"}, "spec": {"limits": [{"type": "Container", "default": {"cpu": "30m"}}]}}`) +
				"; sleep 3; kubectl rollout restart deployment api",
			object: "LimitRange/sizes", command: "kubectl delete limitrange/sizes", isFixed: true,
		},
		{
			name: "deployment-deleted", harmless: newGreeting, kept: hasNewGreeting, inject: "kubectl delete deployment api",
			object: api, command: "kubectl create --namespace deployment-deleted", isFixed: true,
		},
		{
			name: "settings-deleted", harmless: newLogLevel, kept: hasNewLogLevel, inject: "kubectl delete configmap api" + replace,
			object: "ConfigMap/api", step: "data.DATABASE_PASSWORD", isFixed: true,
		},
		{
			name: "service-edited-twice", harmless: newImage + "; kubectl rollout status deployment api", kept: hasNewImage,
			inject: patchService("/spec/selector/tier", `"canary"`), interference: "kubectl annotate service api owner=platform",
			object: "Service/api", field: "spec.selector.tier", command: "kubectl patch service/api", isPasted: true,
		},
		{
			name: "account-deleted", prepare: "kubectl create serviceaccount orders", harmless: newGreeting, kept: hasNewGreeting,
			install: "render | kubectl apply -f -; kubectl set serviceaccount deployment api orders",
			inject:  "kubectl delete serviceaccount orders" + replace, object: "ServiceAccount/orders", isFixed: true,
		},
		{
			name: "priority-deleted", prepare: "kubectl create priorityclass orders --value=10", harmless: newLogLevel, kept: hasNewLogLevel,
			install: "render | kubectl apply -f -; " + patchPod(`"priorityClassName": "orders"`),
			inject:  "kubectl delete priorityclass orders" + replace, object: "PriorityClass/orders", isPasted: true,
		},
		{
			name: "policy-bound", kept: hasNewImage, object: "ValidatingAdmissionPolicyBinding/owners", isFixed: true,
			prepare: apply(`{"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy", "metadata": {"name": "owners"}, "spec": {
				"matchConstraints": {"resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]},
				"validations": [{"expression": "has(object.metadata.labels.owner)"}]}}`),
			inject: apply(`{"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicyBinding", "metadata": {"name": "owners"}, "spec": {
				"policyName": "owners", "validationActions": ["Deny"],
				"matchResources": {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "policy-bound"}}}}}`) + "; sleep 20; " + newImage,
		},
		{
			name: "statefulset-stuck", values: "services: {api: {kind: StatefulSet}}", harmless: newGreeting, kept: hasNewGreeting,
			inject: `kubectl patch statefulset api -p '{"spec": {"template": {"spec": {"containers": [{"name": "app", "args": ["start"]}]}}}}'`,
			object: "StatefulSet/api", field: ".args[0]", isPasted: true,
		},
		{
			name: "job-created", values: "services: {api: {settings: {WORK: 10}, resources: {limits: {cpu: 100m}}}}",
			harmless: newGreeting, kept: hasNewGreeting, object: "Job/reindex", isFixed: true,
			// Without a CPU request, the Job would hardly run on a busy node, and harm nothing.
			inject: "kubectl create job reindex --image=test.example/app:1.0.0 --dry-run=client -o json | " +
				`jq '.spec.template.spec.containers[0] += {args: ["load", "http://api:8080/order"], resources: {requests: {cpu: "10m"}}}' | ` +
				"kubectl create -f -",
		},
		{
			name: "file-line", values: "services: {web: {file: 'http://api:8080/order'}}", harmless: newImage + "; kubectl rollout status deployment api", kept: hasNewImage,
			inject: "kubectl get configmap web -o yaml | sed 's|calls: http://api:8080|calls: http://apis:8080|' | kubectl replace -f -; " + replaceWeb,
			object: "ConfigMap/web", field: "data.application.yaml", isPasted: true,
		},
		{
			name: "service-recreated", harmless: newLogLevel, kept: hasNewLogLevel, object: "Service/api", isFixed: true,
			inject: "kubectl delete service api; kubectl expose deployment api --port 80 --target-port 8080",
		},
		{
			name: "service-deleted-after-release", object: "Service/api", isFixed: true,
			harmless: "kubectl set image deployment web app=test.example/app:1.1.0; sleep 8", inject: "kubectl delete service api",
			kept: `[ "$(kubectl get deployment web -o 'jsonpath={..containers[0].image}')" = test.example/app:1.1.0 ]`,
		},
		{
			name: "limit-removed-late", object: "LimitRange/floor", observation: 4 * time.Minute, partialFix: "kubectl delete limitrange floor", isPasted: true,
			inject: apply(`{"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "floor"},
				"spec": {"limits": [{"type": "Container", "min": {"memory": "64Mi"}}]}}`) + "; sleep 3" + replace,
		},
		{
			name: "mutating-webhook", harmless: newGreeting, kept: hasNewGreeting, object: "MutatingWebhookConfiguration/mutating-webhook", isPasted: true,
			command: "kubectl rollout restart deployment/web --namespace mutating-webhook",
			inject:  unreachableWebhook("MutatingWebhookConfiguration", "mutating-webhook") + "; kubectl delete pod --all --wait=false",
		},
	}
}
