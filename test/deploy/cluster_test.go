package deploy

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/triflow/triflow/internal/loopback"
	"github.com/triflow/triflow/internal/testenv"
)

// controlPlane is a real Kubernetes control plane without nodes: pods are admitted but never run.
type controlPlane struct {
	t       *testing.T
	dir     string
	kubectl string
}

func startControlPlane(t *testing.T) *controlPlane {
	t.Helper()
	c := &controlPlane{t, t.TempDir(), testenv.Program(t, "kubectl")}
	ports, err := loopback.Ports(3)
	require.NoError(t, err)
	store, peers, api := "127.0.0.1:"+ports[0], "127.0.0.1:"+ports[1], "127.0.0.1:"+ports[2]

	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	signer := c.write("signer.pem", pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
	tokens := c.write("tokens.csv", []byte("secret,admin,admin,system:masters\n"))
	config, err := yaml.Marshal(map[string]any{
		"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": []any{map[string]any{"name": "test", "cluster": map[string]any{"server": "https://" + api, "insecure-skip-tls-verify": true}}},
		"users":    []any{map[string]any{"name": "test", "user": map[string]any{"token": "secret"}}},
		"contexts": []any{map[string]any{"name": "test", "context": map[string]any{"cluster": "test", "user": "test"}}},
	})
	require.NoError(t, err)
	kubeconfig := c.write("config", config)

	c.start("etcd", "--data-dir="+filepath.Join(c.dir, "etcd"), "--listen-client-urls=http://"+store, "--advertise-client-urls=http://"+store, "--listen-peer-urls=http://"+peers)
	_, port, err := net.SplitHostPort(api)
	require.NoError(t, err)
	c.start("kube-apiserver", "--etcd-servers=http://"+store, "--bind-address=127.0.0.1", "--secure-port="+port, "--cert-dir="+filepath.Join(c.dir, "certificates"),
		"--authorization-mode=RBAC", "--token-auth-file="+tokens, "--service-account-issuer=https://test", "--service-account-key-file="+signer,
		"--service-account-signing-key-file="+signer, "--service-cluster-ip-range=10.0.0.0/24")
	require.Eventually(t, func() bool {
		out, err := c.command("get", "--raw", "/readyz").Output()
		return err == nil && string(out) == "ok"
	}, 2*time.Minute, 200*time.Millisecond, "the API server is not ready")
	c.start("kube-controller-manager", "--kubeconfig="+kubeconfig, "--service-account-private-key-file="+signer, "--secure-port=0", "--leader-elect=false")
	return c
}

func (c *controlPlane) write(name string, text []byte) string {
	c.t.Helper()
	path := filepath.Join(c.dir, name)
	require.NoError(c.t, os.WriteFile(path, text, 0o600))
	return path
}

// start runs a program until the test ends and logs its output if the test fails.
func (c *controlPlane) start(name string, args ...string) {
	c.t.Helper()
	p := exec.Command(testenv.Program(c.t, name), args...)
	p.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var output strings.Builder
	p.Stdout, p.Stderr = &output, &output
	require.NoError(c.t, p.Start())
	c.t.Cleanup(func() {
		_ = p.Process.Kill()
		_ = p.Wait()
		if c.t.Failed() {
			c.t.Logf("%s:\n%s", name, output.String()[max(0, output.Len()-4000):])
		}
	})
}

func (c *controlPlane) command(args ...string) *exec.Cmd {
	p := exec.CommandContext(c.t.Context(), c.kubectl, append([]string{"--kubeconfig=" + filepath.Join(c.dir, "config")}, args...)...)
	p.Env = append(os.Environ(), "HOME="+c.dir)
	return p
}

func (c *controlPlane) run(args ...string) string {
	c.t.Helper()
	out, err := c.command(args...).CombinedOutput()
	require.NoError(c.t, err, "kubectl %s: %s", strings.Join(args, " "), out)
	return string(out)
}

// Each base must apply without warnings and idempotently, and its pods must be admitted under the
// restricted Pod Security Standard.
func TestIntegrationKubernetesAdmitsManifests(t *testing.T) {
	c := startControlPlane(t)
	files := filepath.Join(t.TempDir(), "k8s")
	require.NoError(t, os.CopyFS(files, os.DirFS(filepath.Join(root, "deploy", "k8s"))))
	for _, tc := range []struct{ base, component string }{{"single", ""}, {"microservices", ""}, {"single", "secured"}, {"microservices", "secured"}, {"microservices", "internal-tls"}} {
		name := strings.TrimSuffix(tc.base+"-"+tc.component, "-")
		t.Run(name, func(t *testing.T) {
			c := &controlPlane{t, c.dir, c.kubectl}
			overlay := filepath.Join(files, name)
			require.NoError(t, os.MkdirAll(overlay, 0o750))
			text := fmt.Sprintf("namespace: %s\nresources: [../base/%s]\n", name, tc.base)
			if tc.component != "" {
				text += fmt.Sprintf("components: [../%s]\n", tc.component)
			}
			require.NoError(t, os.WriteFile(filepath.Join(overlay, "kustomization.yaml"), []byte(text), 0o600))

			c.run("create", "namespace", name)
			c.run("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted", "pod-security.kubernetes.io/warn=restricted")
			c.run("apply", "--warnings-as-errors", "-k", overlay)
			c.run("diff", "-k", overlay) // fails if applying again would change anything
			require.Eventually(t, func() bool { return c.podsAdmitted(name) }, time.Minute, 200*time.Millisecond, "pods were not admitted")
		})
	}
}

// podsAdmitted reports whether every StatefulSet and Deployment has created a pod.
func (c *controlPlane) podsAdmitted(namespace string) bool {
	c.t.Helper()
	var sets struct {
		Items []struct {
			Status struct {
				Replicas int `json:"replicas"`
			} `json:"status"`
		} `json:"items"`
	}
	require.NoError(c.t, json.Unmarshal([]byte(c.run("get", "statefulsets,deployments", "-n", namespace, "-o", "json")), &sets))
	for _, s := range sets.Items {
		if s.Status.Replicas == 0 {
			return false
		}
	}
	return len(sets.Items) > 0
}
