package node

import (
	"fmt"
	"slices"
	"time"
)

// scenario is a fault in the application of testdata/chart. Its name is also that of its namespace.
type scenario struct {
	name string
	// values are those of the chart, as YAML.
	values string
	// These are shell scripts in which kubectl uses the namespace, and that can use testdata/tools.sh. prepare and install
	// run before the baseline, and inject after it. By default, kubectl applies the application.
	prepare, install, inject string
	// plant runs after the baseline, and delays inject until the harmless scenarios end.
	plant string
	// hasTwin is true if another namespace has the same application.
	hasTwin bool
	// observation replaces the default time for which the fault is left alone.
	observation time.Duration

	// object and field are the answer, as the start of "KIND/NAME" and the end of a path. Both are empty if no object is at
	// fault. candidate is the end of a path that must be among the candidates instead.
	object, field, candidate string
	// step is a part of the first next step.
	step string
	// command is a part of the command of that step.
	command string
	// workload may be the target of a plan, besides the object.
	workload string
	// isFixed is true if the plan is approved and must lead to a verified recovery.
	isFixed bool
	// isPasted is true if the command of the next step is run instead, and must end the incident.
	isPasted bool
	// harmless is a script that edits another object or field just before inject. kept is a script that fails if that edit was
	// reverted.
	harmless, kept string
	// interference is a script that edits the faulty object while the first plan waits, and must make that plan void.
	interference string
	// partialFix is a script that removes the faulty object before the fix. That must not change the answer.
	partialFix string
	// undo is a script that restores the fault after the recovery or, without isFixed, soon after the approval.
	undo string
}

// registryAddress is on the loopback interface of the node, where containerd accepts plain HTTP.
const registryAddress = "127.0.0.1:5000"

// credential is planted in the ConfigMaps and in some edits. It must appear in no output.
const credential = "pl4nted-cred3ntial"

func patchPod(spec string) string {
	return fmt.Sprintf(`kubectl patch deployment api -p '{"spec": {"template": {"spec": {%s}}}}'`, spec)
}

func patchContainer(fields string) string {
	return patchPod(fmt.Sprintf(`"containers": [{"name": "app", %s}]`, fields))
}

func patchService(path, value string) string {
	return fmt.Sprintf(`kubectl patch service api --type=json -p '[{"op": "replace", "path": "%s", "value": %s}]'`, path, value)
}

func apply(object string) string { return "echo '" + object + "' | kubectl apply -f -" }

const (
	api     = "Deployment/api"
	restart = "; kubectl rollout restart deployment "
	replace = "; kubectl delete pod -l app=api --wait=false"
	claim   = `"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]`
)

// scenarios begins with those that take longest.
func scenarios() []scenario {
	return slices.Concat(releaseScenarios(), editScenarios(), revertScenarios())
}

// editScenarios returns the faults that one recent edit with kubectl causes.
func editScenarios() []scenario {
	return []scenario{
		{
			name: "memory-limit", values: "services: {api: {settings: {CACHE_MIB: 48}}}", inject: "kubectl set resources deployment api --limits=memory=40Mi",
			object: api, field: "resources.limits.memory", isFixed: true,
		},
		{name: "selector", inject: patchService("/spec/selector/app", `"apis"`), object: "Service/api", field: "spec.selector.app", isFixed: true},
		{
			name: "variable", inject: "kubectl set env deployment web CALLS=http://api:9090/order API_TOKEN=" + credential,
			object: "Deployment/web", field: "env[CALLS].value", isFixed: true,
		},
		{
			name: "configmap-value", object: "ConfigMap/web", field: "data.CALLS", isFixed: true,
			inject: `kubectl patch configmap web -p '{"data": {"CALLS": "http://api-v2:8080/order"}}'` + restart + "web",
		},
		{name: "bad-image", inject: "kubectl set image deployment api app=test.example/app:2.0.0", object: api, field: ".image", isFixed: true},

		// Admission.
		{
			name: "quota-lowered", prepare: "kubectl create quota pods --hard=pods=9", object: "ResourceQuota/pods", field: "spec.hard.pods",
			inject: `kubectl patch quota pods -p '{"spec": {"hard": {"pods": "1"}}}'` + replace, isPasted: true,
		},
		{
			name: "quota-exceeded", prepare: "kubectl create quota memory --hard=requests.memory=100Mi", object: api, field: "resources.requests.memory",
			inject: "kubectl set resources deployment api --requests=memory=128Mi",
		},
		{name: "service-account", inject: "kubectl set serviceaccount deployment api orders", object: api, field: "spec.serviceAccountName"},
		{
			name: "pod-security", prepare: "kubectl label namespace pod-security pod-security.kubernetes.io/enforce=baseline", object: api,
			field: "spec.hostNetwork", inject: patchPod(`"hostNetwork": true`),
		},

		// Scheduling.
		{name: "node-selector", inject: patchPod(`"nodeSelector": {"disk": "ssd"}`), object: api, field: "nodeSelector.disk"},
		{name: "cpu-request", inject: "kubectl set resources deployment api --requests=cpu=64", object: api, field: "resources.requests.cpu"},
		{name: "missing-claim", inject: patchPod(claim), object: api, field: "persistentVolumeClaim.claimName"},
		{
			name: "storage-class", object: "PersistentVolumeClaim/data", field: "spec.storageClassName", command: "kubectl patch deployment/api",
			inject: apply(`{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": {"storageClassName": "fast",
				"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}`) + "; " + patchPod(claim), isPasted: true,
		},

		// Start-up.
		{name: "image-tag", inject: "kubectl set image deployment api app=" + registryAddress + "/app:9.9.9", object: api, field: ".image"},
		{
			name: "key-removed", object: "ConfigMap/api", field: "data.GREETING",
			inject: `kubectl patch configmap api --type=json -p '[{"op": "remove", "path": "/data/GREETING"}]'` + replace,
		},
		{name: "configmap-deleted", inject: "kubectl delete configmap api" + restart + "api", object: "ConfigMap/api"},
		{
			name: "missing-secret", object: api, field: "env[KEY].valueFrom.secretKeyRef.name",
			inject: patchContainer(`"env": [{"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "signing", "key": "key"}}}]`),
		},
		{name: "command", inject: patchContainer(`"command": ["/server"]`), object: api, field: ".command[0]"},
		{name: "arguments", inject: patchContainer(`"args": ["start"]`), object: api, field: ".args[0]"},
		{
			name: "crash-on-setting", object: "ConfigMap/api", field: "data.WORK",
			inject: `kubectl patch configmap api -p '{"data": {"WORK": "fast"}}'` + replace,
		},

		// Probes and limits.
		{name: "readiness-port", inject: patchContainer(`"readinessProbe": {"httpGet": {"port": 8081}}`), object: api, field: "readinessProbe.httpGet.port"},
		{
			name: "liveness-path", object: api, field: "livenessProbe.httpGet.path",
			inject: patchContainer(`"livenessProbe": {"httpGet": {"path": "/healthz", "port": 8080}, "periodSeconds": 3}`),
		},
		{
			name: "cpu-limit", values: "services: {api: {settings: {WORK: 10}}}", inject: "kubectl set resources deployment api --limits=cpu=30m",
			object: api, field: "resources.limits.cpu",
		},

		// Routing.
		{name: "target-port", inject: patchService("/spec/ports/0/targetPort", "8081"), object: "Service/api", field: ".targetPort"},
		{name: "service-port", inject: patchService("/spec/ports/0/port", "80"), object: "Service/api", field: ".port"},
		{name: "service-deleted", inject: "kubectl delete service api", object: "Service/api", isPasted: true},
		{
			name: "pod-label", object: api, field: "metadata.labels.tier",
			inject: `kubectl patch deployment api -p '{"spec": {"template": {"metadata": {"labels": {"tier": "main"}}}}}'`,
		},
		{name: "no-replicas", inject: "kubectl scale deployment api --replicas=0", object: api, field: "spec.replicas"},

		// Several edits at once.
		{
			name: "later-edit", object: "Deployment/web", field: "env[CALLS].value",
			inject: "kubectl set env deployment web CALLS=http://api:81/order; sleep 15; kubectl set env deployment web LOG_LEVEL=debug",
		},

		// Harmless edits just before a fault that no object causes.
		{name: "unrelated-edit", inject: `kubectl patch configmap api -p '{"data": {"GREETING": "welcome"}}'
			kubectl set resources deployment web --limits=memory=200Mi
			kubectl rollout status deployment web
			curl -sS -X POST "http://$(kubectl get service api -o 'jsonpath={.spec.clusterIP}'):8080/defect"`},
	}
}

// harmlessScenarios returns applications with their operations, which can be repeated.
func harmlessScenarios() map[*scenario][]string {
	return map[*scenario][]string{
		{name: "harmless"}: harmlessEdits(),
		{name: "harmless-releases", values: releaseValues, install: "release 1.0.0"}: {
			"release 1.1.0" + harmlessValues,
			"release 1.2.0 --set services.web.settings.TIMEOUT=2s,services.web.env.CALLS=http://api.$NAMESPACE.svc:8080/order",
			"helm rollback shop --namespace $NAMESPACE",
			"release 1.3.0 --set services.api.resources.limits.cpu=500m,services.api.settings.GREETING=$RANDOM,tag=1.1.0",
			"release 1.3.0 --set services.api.resources.limits.memory=120Mi,services.web.env.LOG_LEVEL=$RANDOM",
			"release 1.0.0",
		},
	}
}

func harmlessEdits() []string {
	return []string{
		"kubectl set image deployment api app=test.example/app:1.1.0",
		"kubectl scale deployment api --replicas=3",
		`kubectl patch configmap web -p "{\"data\": {\"GREETING\": \"$RANDOM\", \"DATABASE_PASSWORD\": \"` + credential + `$RANDOM\"}}"`,
		"kubectl rollout restart deployment web",
		apply(`{"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "migrate"}, "spec": {"ttlSecondsAfterFinished": 10, "template": {"spec": {
			"restartPolicy": "Never", "containers": [{"name": "app", "image": "test.example/app:1.0.0", "args": ["exit"]}]}}}}`),
		"kubectl set image deployment api app=test.example/app:1.0.0",
		"kubectl scale deployment api --replicas=1",
		"kubectl set env deployment api LOG_LEVEL=$RANDOM",
	}
}
