package deploy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"

	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/test/harness/program"
)

const chart = root + "/deploy/helm/triflow"

// helm runs Helm without the user's configuration, and returns its combined output.
func helm(t *testing.T, kubeconfig string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testenv.Program(t, "helm"), args...)
	cmd.Env = []string{"KUBECONFIG=" + kubeconfig, "HOME=" + t.TempDir()}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// template renders the release triflow in the namespace ops without a cluster.
func template(t *testing.T, args ...string) (string, error) {
	t.Helper()
	return helm(t, "", append([]string{"template", "triflow", chart, "-n", "ops", "--set", "image.repository=triflow,auth.existingSecret=mine"}, args...)...)
}

func TestIntegrationChartRejectsInvalidValues(t *testing.T) {
	for value, want := range map[string]string{
		"image.repository=":                 "image.repository is required",
		"auth.existingSecret=":              "auth.existingSecret is required without a connection",
		"ingres.host=triflow.example":       "'ingres' not allowed",
		"alertmanager.urls={alerts:9093}":   "/alertmanager/urls/0",
		"remediation.nodeTenants={default}": "requires remediation.namespaces",
	} {
		out, err := template(t, "--set", value)
		require.Error(t, err, value)
		require.Contains(t, out, want)
	}
}

func TestIntegrationChartSettingsExist(t *testing.T) {
	out, err := template(t, "-f", "testdata/values.yaml", "--set", "tls.existingSecret=certificate", "-s", "templates/statefulset.yaml")
	require.NoError(t, err, out)
	pod, b := decodeStrict[appsv1.StatefulSet](t, []byte(out)).Spec.Template.Spec, compile(t)
	for _, v := range pod.Containers[0].Env {
		require.Contains(t, b.help("all"), "$"+v.Name+")")
	}
	require.Contains(t, pod.Containers[0].Env, corev1.EnvVar{Name: "TRIFLOW_TLS_KEY_FILE", Value: "/secrets/tls/tls.key"})
	require.Contains(t, pod.Containers[0].VolumeMounts, corev1.VolumeMount{Name: "tls", MountPath: "/secrets/tls", ReadOnly: true})
	require.Equal(t, []string{"mine", "certificate"}, []string{pod.Volumes[0].Secret.SecretName, pod.Volumes[1].Secret.SecretName})
}

func TestIntegrationChartRunsWatcher(t *testing.T) {
	out, err := template(t, "--set", "tls.existingSecret=certificate,watcher.tlsServerName=t.example,watcher.namespaces={shop},watcher.cluster=eu", "-s", "templates/watcher.yaml")
	require.NoError(t, err, out)
	objects := strings.Split(out, "\n---\n")

	// The watcher is tested with the Kustomize role.
	role := decodeStrict[rbacv1.ClusterRole](t, []byte(strings.Split(read(t, "deploy/k8s/watcher/rbac.yaml"), "\n---\n")[1]))
	require.Equal(t, role.Rules, decodeStrict[rbacv1.ClusterRole](t, []byte(objects[1])).Rules)

	for _, rule := range role.Rules {
		require.Equal(t, []string{"list", "watch"}, rule.Verbs)
		require.NotContains(t, rule.Resources, "secrets")
	}

	pod, help := decodeStrict[appsv1.Deployment](t, []byte(objects[3])).Spec.Template, compile(t).help("watcher")
	require.NotEqual(t, "triflow", pod.Labels["app.kubernetes.io/name"], "the Service must not select the watcher")
	require.Contains(t, pod.Spec.Containers[0].Env, corev1.EnvVar{Name: "TRIFLOW_WATCHER_ENDPOINT", Value: "https://triflow.ops.svc:4318"})

	for _, v := range pod.Spec.Containers[0].Env {
		require.Contains(t, help, "$"+v.Name+")")
	}

	out, err = template(t, "--set", "watcher.enabled=false")
	require.NoError(t, err, out)
	require.NotContains(t, out, "watcher")
}

func TestIntegrationChartGrantsSensitiveRightsOnlyOnRequest(t *testing.T) {
	rulesOf := func(manifests string, names ...string) (rules []rbacv1.PolicyRule) {
		for document := range strings.SplitSeq(manifests, "\n---\n") {
			var role rbacv1.ClusterRole
			require.NoError(t, yaml.Unmarshal([]byte(document), &role))

			if slices.Contains(names, role.Name) {
				rules = append(rules, role.Rules...)
			}
		}
		return rules
	}

	// The actions are tested with the Kustomize roles.
	kustomize := read(t, "deploy/k8s/remediation/rbac.yaml")

	for _, right := range []string{"admission", "permissions", "data"} {
		values := fmt.Sprintf("remediation.namespaces={shop},remediation.rights.%s=true,remediation.rights.cluster=%t", right, right != "data")

		out, err := template(t, "--set", values, "-s", "templates/rbac.yaml")
		require.NoError(t, err, out)

		want := rulesOf(kustomize, "triflow-remediation", "triflow-remediation-"+right)
		got := rulesOf(out, "triflow-remediation-ops")

		require.Subset(t, got, want)
		require.LessOrEqual(t, len(got), len(want)+1, "only the verb bind is granted in both scopes")
	}

	for _, rule := range rulesOf(kustomize, "triflow-remediation") {
		require.NotRegexp(t, "secrets|role|quota|limitrange|webhook|admission", rule.Resources)

		if slices.Contains(rule.Verbs, "delete") {
			require.NotRegexp(t, "configmaps|claims|statefulsets|serviceaccounts", rule.Resources)
		}
	}
}

// release is the Helm release triflow in the namespace ops.
type release struct{ controlPlane }

func get[T any](r release, args ...string) T {
	r.t.Helper()
	var object T
	require.NoError(r.t, yaml.Unmarshal([]byte(r.run(append([]string{"get", "-n", "ops", "-o", "json"}, args...)...)), &object))
	return object
}

func (r release) helm(args ...string) {
	r.t.Helper()
	out, err := helm(r.t, r.kubeconfig, append(args, "-n", "ops")...)
	require.NoError(r.t, err, out)
}

// await repeats a kubectl command until its output matches a regular expression.
func (r release) await(pattern string, args ...string) {
	r.t.Helper()
	require.EventuallyWithT(r.t, func(c *assert.CollectT) {
		assert.Regexp(c, pattern, r.run(args...))
	}, 2*time.Minute, 100*time.Millisecond)
}

// testChart installs the chart, upgrades it to testdata/values.yaml and runs the resulting pod.
func testChart(t *testing.T, kubeconfig string) {
	r := release{controlPlane{t, kubeconfig}}
	r.run("apply", "-f", "testdata/prerequisites.yaml")
	r.await("(?s)podmonitors.*prometheusrules", "api-resources", "--api-group=monitoring.coreos.com", "--sort-by=name")

	r.helm("install", "triflow", chart, "--set", "image.repository=triflow")
	r.run("-n", "ops", "wait", "--for=jsonpath={.status.readyReplicas}=1", "--timeout=2m", "statefulset/triflow")
	checkPod(t, get[corev1.Pod](r, "pod/triflow-0").Spec)
	tokens := get[corev1.Secret](r, "secret/triflow-tokens").Data

	r.helm("upgrade", "triflow", chart, "-f", "testdata/values.yaml")
	r.run("-n", "ops", "rollout", "status", "--timeout=2m", "statefulset/triflow")
	require.Equal(t, tokens, get[corev1.Secret](r, "secret/triflow-tokens").Data, "an upgrade must keep the tokens")
	pod := get[corev1.Pod](r, "pod/triflow-0")
	require.Equal(t, "triflow:v2", pod.Spec.Containers[0].Image)
	require.Contains(t, pod.Spec.Containers[0].Env, corev1.EnvVar{Name: "TRIFLOW_NOTIFY_EXTERNAL_URL", Value: "https://triflow.example.com"})
	service := get[corev1.Service](r, "service/triflow").Spec
	require.Subset(t, pod.Labels, service.Selector)

	r.checkClusterValues(pod)

	for _, port := range service.Ports {
		require.Contains(t, pod.Spec.Containers[0].Ports, corev1.ContainerPort{Name: port.TargetPort.StrVal, ContainerPort: port.Port, Protocol: "TCP"})
	}

	// The Kustomize roles are those with which the Kubernetes actions are tested.
	roles := strings.Split(read(t, "deploy/k8s/remediation/rbac.yaml"), "\n---\n")
	require.Equal(t, decodeStrict[rbacv1.ClusterRole](t, []byte(roles[1])).Rules, get[rbacv1.Role](r, "-n", "shop", "role/triflow-remediation-ops").Rules)
	require.Equal(t, decodeStrict[rbacv1.ClusterRole](t, []byte(roles[2])).Rules, get[rbacv1.ClusterRole](r, "clusterrole/triflow-remediation-ops").Rules)

	account := "--as=system:serviceaccount:ops:" + pod.Spec.ServiceAccountName
	r.await("deployments", "-n", "shop", "auth", "can-i", "--list", account)
	r.await("nodes", "auth", "can-i", "--list", account)
	require.NotContains(t, r.run("-n", "default", "auth", "can-i", "--list", account), "deployments")

	urls := r.startPod(pod.Spec)
	for _, tc := range []struct {
		method, url, token string
		want               int
	}{
		{http.MethodGet, urls["http"] + "/api/v1/incidents", "", http.StatusUnauthorized},
		{http.MethodGet, urls["http"] + "/api/v1/incidents", "send.token", http.StatusForbidden},
		{http.MethodGet, urls["http"] + "/api/v1/incidents", "read.token", http.StatusOK},
		{http.MethodPost, urls["http"] + "/api/v1/notifications:test", "operate.token", http.StatusOK},
		{http.MethodPost, urls["otlp-http"] + "/v1/traces", "", http.StatusUnauthorized},
		{http.MethodPost, urls["otlp-http"] + "/v1/traces", "send.token", http.StatusOK},
	} {
		code, body := request(t.Context(), tc.method, tc.url, string(tokens[tc.token]))
		require.Equal(t, tc.want, code, "%+v: %s", tc, body)
	}
	r.checkMonitoring(pod, urls)

	r.helm("uninstall", "triflow")
	r.run("-n", "ops", "patch", "secret/triflow-tokens", "-p", `{"data": {"read.token": null}}`)
	r.helm("install", "triflow", chart, "--set", "image.repository=triflow")
	reinstalled := get[corev1.Secret](r, "secret/triflow-tokens").Data
	require.Equal(t, tokens["send.token"], reinstalled["send.token"], "a new installation must keep the tokens")
	require.NotEmpty(t, reinstalled["read.token"])
	require.NotEqual(t, tokens["read.token"], reinstalled["read.token"], "a deleted token must be replaced")
}

// checkClusterValues checks that the values of testdata/values.yaml reach both pods and their objects.
func (r release) checkClusterValues(pod corev1.Pod) {
	t, watcher := r.t, get[appsv1.Deployment](r, "deployment/triflow-watcher").Spec.Template

	for _, template := range []corev1.PodTemplateSpec{{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}, watcher} {
		require.Equal(t, "platform", template.Labels["team"])
		require.Equal(t, "system-cluster-critical", template.Spec.PriorityClassName)
		require.NotNil(t, template.Spec.Affinity.NodeAffinity)
		require.EqualValues(t, 10001, *template.Spec.SecurityContext.RunAsUser)
		require.EqualValues(t, 10002, *template.Spec.Containers[0].SecurityContext.RunAsGroup)
		require.True(t, *template.Spec.SecurityContext.RunAsNonRoot, "the other defaults remain")
	}

	require.Equal(t, corev1.ServiceTypeNodePort, get[corev1.Service](r, "service/triflow").Spec.Type)
	require.Contains(t, get[corev1.ServiceAccount](r, "serviceaccount/triflow").Annotations, "eks.amazonaws.com/role-arn")

	policy := get[networkingv1.NetworkPolicy](r, "networkpolicy/triflow").Spec
	require.Subset(t, pod.Labels, policy.PodSelector.MatchLabels)
	require.Empty(t, policy.Ingress[0].From, "all may send")
	require.Len(t, policy.Ingress[1].From, 1)
	require.Subset(t, watcher.Labels, policy.Ingress[3].From[0].PodSelector.MatchLabels)
}

// startPod runs the binary like a kubelet would, with the volumes in a temporary directory and on
// free ports. It waits for the probes, and returns the URLs by port name.
func (r release) startPod(pod corev1.PodSpec) map[string]string {
	t, container, dir := r.t, pod.Containers[0], r.t.TempDir()
	ports, err := loopback.Ports(len(container.Ports))
	require.NoError(t, err)
	var replacements []string
	urls := make(map[string]string)
	for i, port := range container.Ports {
		replacements = append(replacements, fmt.Sprint("0.0.0.0:", port.ContainerPort), "127.0.0.1:"+ports[i])
		urls[port.Name] = "http://127.0.0.1:" + ports[i]
	}

	mounts := make(map[string]string)
	for _, m := range container.VolumeMounts {
		mounts[m.Name] = filepath.Join(dir, m.Name)
		replacements = append(replacements, m.MountPath, mounts[m.Name])
		require.NoError(t, os.Mkdir(mounts[m.Name], 0o700))
	}

	local := strings.NewReplacer(replacements...)
	for _, v := range pod.Volumes {
		if v.Secret == nil {
			continue
		}

		for name, content := range get[corev1.Secret](r, "secret", v.Secret.SecretName).Data {
			require.NoError(t, os.WriteFile(filepath.Join(mounts[v.Name], name), []byte(local.Replace(string(content))), 0o600))
		}
	}
	require.True(t, *pod.AutomountServiceAccountToken)
	cmd := exec.CommandContext(context.Background(), compile(t).path, container.Args...)
	cmd.Env = []string{"TRIFLOW_REMEDIATION_KUBE_CONFIG=" + r.kubeconfig} // replaces the mounted token
	for _, v := range container.Env {
		cmd.Env = append(cmd.Env, v.Name+"="+local.Replace(v.Value))
	}

	p, err := program.StartCommand(cmd)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, p.Kill()) })

	for _, probe := range []*corev1.Probe{container.StartupProbe, container.ReadinessProbe, container.LivenessProbe} {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			code, body := request(t.Context(), http.MethodGet, urls[probe.HTTPGet.Port.StrVal]+probe.HTTPGet.Path, "")
			assert.Equal(c, http.StatusOK, code, "%s\n%s", body, p.Output())
		}, 2*time.Minute, 100*time.Millisecond)
	}
	return urls
}

// checkMonitoring checks that the PodMonitor selects the pod, that the pod exports the metrics of the
// rules before it has received any telemetry, and that the rules pass their unit tests.
func (r release) checkMonitoring(pod corev1.Pod, urls map[string]string) {
	t, dir := r.t, r.t.TempDir()
	monitor := get[struct {
		Spec struct {
			Selector            struct{ MatchLabels map[string]string }
			PodMetricsEndpoints []struct{ Port string }
		}
	}](r, "podmonitor/triflow").Spec
	require.Subset(t, pod.Labels, monitor.Selector.MatchLabels)

	rules := r.run("get", "-n", "ops", "prometheusrules", "-l", "release=prometheus", "-o", "jsonpath={.items[0].spec}")
	names := regexp.MustCompile(`triflow_\w+`).FindAllString(rules, -1)
	require.NotEmpty(t, names)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, metrics := request(t.Context(), http.MethodGet, urls[monitor.PodMetricsEndpoints[0].Port]+"/metrics", "")
		for _, name := range names {
			assert.True(c, regexp.MustCompile(`(?m)^`+name+`[{ ]`).MatchString(metrics), "%s is not exported", name)
		}
	}, time.Minute, 100*time.Millisecond)

	require.NoError(t, os.WriteFile(filepath.Join(dir, "rules.yaml"), []byte(rules), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "tests.yaml"), []byte(read(t, "test/deploy/testdata/rule-tests.yaml")), 0o600))
	out, err := exec.CommandContext(t.Context(), testenv.Program(t, "promtool"), "test", "rules", filepath.Join(dir, "tests.yaml")).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// request sends an empty JSON object. If that fails, it returns the status 0 and the error.
func request(ctx context.Context, method, url, token string) (status int, body string) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader("{}"))
	if err != nil {
		return 0, err.Error()
	}
	req.Header.Set("Content-Type", "application/json")
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}
