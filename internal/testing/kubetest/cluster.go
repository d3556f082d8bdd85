// Package kubetest runs a Kubernetes cluster for tests and for "make kube". It consists of etcd, the
// API server and the controller manager from PATH, and simulated nodes that run no containers.
package kubetest

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/internal/testing/testenv"
)

const (
	startTimeout = 3 * time.Minute
	controllers  = "deployment,replicaset,statefulset,daemonset,disruption,horizontalpodautoscaling,resourcequota,garbagecollector,serviceaccount,namespace"
)

// Cluster is a running cluster. It is safe for concurrent use, except for Close.
type Cluster struct {
	// AdminConfig and TriflowConfig are paths of kubeconfig files. The second authenticates as the
	// service account in deploy/k8s/remediation.
	AdminConfig, TriflowConfig string

	dir     string
	client  *dynamic.DynamicClient
	cancel  context.CancelCauseFunc
	running sync.WaitGroup
}

// RequirePrograms ends the test if the programs of the cluster are not installed.
func RequirePrograms(t testing.TB) {
	t.Helper()

	for _, name := range []string{"etcd", "kube-apiserver", "kube-controller-manager"} {
		testenv.Program(t, name)
	}
}

// New starts a cluster that runs until the test ends. root is the root of the repository.
func New(t testing.TB, root string) *Cluster {
	t.Helper()
	RequirePrograms(t)
	c, err := Start(t.Context(), root)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// Start starts a cluster that runs until ctx is done, with the roles from the repository at root. The
// caller must call Close.
func Start(ctx context.Context, root string) (*Cluster, error) {
	dir, err := os.MkdirTemp("", "triflow-kube-")
	if err != nil {
		return nil, err
	}

	c := &Cluster{dir: dir, AdminConfig: filepath.Join(dir, "admin.yaml"), TriflowConfig: filepath.Join(dir, "triflow.yaml")}
	ctx, c.cancel = context.WithCancelCause(ctx)
	if err := c.start(ctx, root); err != nil {
		defer c.Close()
		return nil, fmt.Errorf("start Kubernetes: %w", cmp.Or(context.Cause(ctx), err))
	}
	return c, nil
}

// Close stops the cluster and deletes its files.
func (c *Cluster) Close() {
	c.cancel(nil)
	c.running.Wait()
	_ = os.RemoveAll(c.dir)
}

func (c *Cluster) start(ctx context.Context, root string) error {
	ports, err := loopback.Ports(3)
	if err != nil {
		return err
	}
	if err := c.writeCredentials("https://127.0.0.1:" + ports[0]); err != nil {
		return err
	}

	store := "http://127.0.0.1:" + ports[1]
	c.run(ctx, "etcd", "--unsafe-no-fsync", "--listen-client-urls="+store, "--advertise-client-urls="+store, "--listen-peer-urls=http://127.0.0.1:"+ports[2])
	c.run(ctx, "kube-apiserver", "--etcd-servers="+store, "--bind-address=127.0.0.1", "--secure-port="+ports[0], "--cert-dir=.",
		"--authorization-mode=RBAC", "--token-auth-file=tokens.csv", "--service-cluster-ip-range=10.0.0.0/24",
		"--service-account-issuer=https://test", "--service-account-key-file=signer.pem", "--service-account-signing-key-file=signer.pem",
		"--disable-admission-plugins=TaintNodesByCondition")
	if err := c.connect(ctx); err != nil {
		return fmt.Errorf("connect to the API server: %w", err)
	}
	c.run(ctx, "kube-controller-manager", "--kubeconfig="+c.AdminConfig, "--secure-port=0", "--leader-elect=false",
		"--controllers="+controllers, "--kube-api-qps=1000", "--kube-api-burst=1000")
	if err := c.addNodes(ctx); err != nil {
		return err
	}
	c.running.Go(func() { wait.UntilWithContext(ctx, c.runPods, 100*time.Millisecond) })
	return c.installRoles(ctx, root)
}

func (c *Cluster) writeCredentials(server string) error {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}

	signer := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	admin, triflow := rand.Text(), rand.Text()
	tokens := fmt.Appendf(nil, "%s,admin,admin,system:masters\n%s,%s,triflow\n", admin, triflow, triflowUser)
	kubeconfig := func(token string) clientcmdapi.Config {
		return clientcmdapi.Config{
			Clusters:       map[string]*clientcmdapi.Cluster{"test": {Server: server, InsecureSkipTLSVerify: true}},
			AuthInfos:      map[string]*clientcmdapi.AuthInfo{"test": {Token: token}},
			Contexts:       map[string]*clientcmdapi.Context{"test": {Cluster: "test", AuthInfo: "test"}},
			CurrentContext: "test",
		}
	}
	return errors.Join(
		os.WriteFile(filepath.Join(c.dir, "signer.pem"), signer, 0o600),
		os.WriteFile(filepath.Join(c.dir, "tokens.csv"), tokens, 0o600),
		clientcmd.WriteToFile(kubeconfig(admin), c.AdminConfig),
		clientcmd.WriteToFile(kubeconfig(triflow), c.TriflowConfig),
	)
}

// run starts a program, and stops the cluster when it exits.
func (c *Cluster) run(ctx context.Context, name string, args ...string) {
	c.running.Go(func() {
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Dir, cmd.SysProcAttr = c.dir, testenv.ExitWithParent()
		_, err := cmd.Output() // retains only the start and end of stderr
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			err = fmt.Errorf("%w\n%s", err, exit.Stderr)
		}
		c.cancel(fmt.Errorf("%s exited: %w", name, err))
	})
}

func (c *Cluster) connect(ctx context.Context) error {
	cfg, err := clientcmd.BuildConfigFromFlags("", c.AdminConfig)
	if err != nil {
		return err
	}

	cfg.QPS = -1 // unlimited
	client, err := rest.UnversionedRESTClientFor(dynamic.ConfigFor(cfg))
	if err != nil {
		return err
	}

	c.client = dynamic.New(client)
	return poll(ctx, func(ctx context.Context) (bool, error) {
		return client.Get().AbsPath("/readyz").MaxRetries(0).Do(ctx).Error() == nil, nil
	})
}

func poll(ctx context.Context, done wait.ConditionWithContextFunc) error {
	return wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, startTimeout, true, done)
}
