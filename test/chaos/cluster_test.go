//go:build linux

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/internal/testing/testenv"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/harness/localcluster"
	"github.com/triflow/triflow/test/harness/netns"
)

const (
	maxReplicas  = 3
	maxHosts     = 6 + 7*maxReplicas
	idleTimeout  = 4 * time.Second
	awaitTimeout = 3 * time.Minute
	pollInterval = time.Second
)

// playbook matches every incident and waits for an approval that is never given.
const playbook = `playbooks: [{name: any, steps: [{webhook: {url: "http://127.0.0.1:1/"}}]}]`

// cluster is a running cluster. Only the test's goroutine may use it.
type cluster struct {
	*localcluster.Cluster
	t       *testing.T
	client  *client
	network *netns.Network // nil if all processes use the loopback interface
	hosts   map[string]netns.Namespace
	wanted  map[*localcluster.Process]bool // the processes that should be running
}

// newCluster starts the stores, the voters, two ingestion instances and the given number of instances
// of the other services. network may be nil. The logs are kept if the test fails.
func newCluster(t *testing.T, network *netns.Network, replicas int) *cluster {
	for _, name := range []string{"consul", "redis-server", "chserver"} {
		testenv.Program(t, name)
	}

	dir, err := os.MkdirTemp("", "triflow-chaos-")
	require.NoError(t, err)

	playbooks := filepath.Join(dir, "playbooks.yaml")
	require.NoError(t, os.WriteFile(playbooks, []byte(playbook), 0o600))
	c := &cluster{t: t, network: network, hosts: map[string]netns.Namespace{}, wanted: map[*localcluster.Process]bool{}}
	o := localcluster.Options{Dir: dir, Binary: binaryPath, Replicas: maxReplicas, Flags: map[string][]string{
		"assembly":    {"--assembly-trace-idle-timeout=" + idleTimeout.String()},
		"remediation": {"--remediation-playbooks=" + playbooks, "--remediation-webhook-allow=127.0.0.1", "--remediation-webhook-secret=key", "--remediation-allow-unauthenticated"},
	}}
	var hub netns.Namespace
	if network != nil {
		hub, o.Host = network.Hub, c.nextHost
	}

	c.Cluster, err = localcluster.New(o)
	require.NoError(t, err)

	transport := &http.Transport{
		MaxIdleConnsPerHost: 16,
		DialContext:         func(ctx context.Context, _, address string) (net.Conn, error) { return hub.Dial(ctx, address) },
	}
	c.client = &client{http: &http.Client{Transport: transport, Timeout: requestTimeout}}
	t.Cleanup(func() {
		transport.CloseIdleConnections()

		for _, p := range slices.Concat(c.Services, c.Stores) {
			p.Kill()
		}
		if t.Failed() {
			t.Logf("the logs and data of the processes are in %s", dir)
		} else {
			require.NoError(t, os.RemoveAll(dir))
		}
	})
	c.enableAttestation(filepath.Join(dir, "peers.yaml"))
	c.start(c.Stores...)
	c.awaitReady()
	c.start(c.Instances("sampling")...)
	c.scale(2, "ingestion")
	c.scale(replicas, scalableServices()...)

	if network != nil {
		c.await("the generated token", c.readToken)
	}

	c.awaitRecovery()
	return c
}

// readToken gives the client the token that the gateway and ingestion require on an address other than loopback.
func (c *cluster) readToken() error {
	token, err := os.ReadFile(filepath.Join(c.Instances("gateway")[0].Dir, "token"))
	if err != nil {
		return err
	}

	line, isComplete := strings.CutSuffix(string(token), "\n")
	c.client.token = line

	return expect("the token file is complete", isComplete, true)
}

// scalableServices returns the services other than ingestion whose number of instances can vary.
func scalableServices() []string {
	return []string{"assembly", "logs", "anomaly", "diagnosis", "remediation", "gateway"}
}

func (c *cluster) nextHost() (ip string, wrapper []string) {
	host, ip := c.network.Hosts[len(c.hosts)], fmt.Sprintf("%s.%d", c.network.Subnet, len(c.hosts)+1)
	c.hosts[ip] = host
	return ip, []string{"ip", "netns", "exec", string(host)}
}

// enableAttestation makes the first two ingestion instances exchange receipts.
func (c *cluster) enableAttestation(file string) {
	peers := "instances:\n"
	for _, p := range c.Instances("ingestion")[:2] {
		dir := filepath.Join(p.Dir, "ingestion")
		require.NoError(c.t, os.MkdirAll(dir, 0o700))
		key, err := exec.Command(binaryPath, "attestation-key", filepath.Join(dir, "attestation.key")).Output()
		require.NoError(c.t, err)

		peers += fmt.Sprintf("- {name: %s, address: '%s', public_key: '%s'}\n", p.Name, p.RPCAddress, strings.TrimSpace(string(key)))
		p.Args = append(p.Args, "--ingestion-attestation-peers="+file)
	}
	require.NoError(c.t, os.WriteFile(file, []byte(peers), 0o600))
}

func (c *cluster) start(processes ...*localcluster.Process) {
	for _, p := range processes {
		require.NoError(c.t, p.Start())
		c.wanted[p] = true
	}
}

// stop shuts processes down gracefully, all at once.
func (c *cluster) stop(processes ...*localcluster.Process) {
	var g errgroup.Group
	for _, p := range processes {
		delete(c.wanted, p)
		g.Go(p.Stop)
	}
	require.NoError(c.t, g.Wait())
}

// scale starts or stops the instances with the highest indexes.
func (c *cluster) scale(replicas int, services ...string) {
	var surplus []*localcluster.Process
	for _, service := range services {
		for i, p := range c.Instances(service) {
			if i < replicas && !c.wanted[p] {
				c.start(p)
			} else if i >= replicas && c.wanted[p] {
				surplus = append(surplus, p)
			}
		}
	}
	c.stop(surplus...)
	c.client.setEndpoints(c.urls("ingestion"), c.urls("gateway"))
}

// replicas returns the instances of a service that should be running.
func (c *cluster) replicas(service string) []*localcluster.Process {
	return slices.DeleteFunc(c.Instances(service), func(p *localcluster.Process) bool { return !c.wanted[p] })
}

func (c *cluster) urls(service string) (urls []string) {
	for _, p := range c.replicas(service) {
		urls = append(urls, p.URL)
	}
	return urls
}

var activeMetric = regexp.MustCompile(`(?m)^triflow_(anomaly|diagnosis|remediation)_active\S* 1$`)

// target returns the leader or active instance of a service, or else the first.
func (c *cluster) target(service string) (target *localcluster.Process) {
	all := c.replicas(service)
	c.await("the active instance of "+service, func() error {
		isTarget := func(*localcluster.Process) bool { return true }
		switch service {
		case "sampling":
			var status samplingv1.GetClusterResponse
			if err := c.client.get(c.t.Context(), "", "/api/v1/sampling/cluster", &status); err != nil {
				return err
			}

			isTarget = func(p *localcluster.Process) bool { return p.Name == status.GetLeaderId() }
		case "anomaly", "diagnosis", "remediation":
			isTarget = func(p *localcluster.Process) bool {
				metrics, _ := c.client.do(c.t.Context(), http.MethodGet, p.AdminURL+"/metrics", "", "", nil)
				return activeMetric.Match(metrics)
			}
		}
		if i := slices.IndexFunc(all, isTarget); i >= 0 {
			target = all[i]
			return nil
		}
		return fmt.Errorf("none of %d instances is active", len(all))
	})
	return target
}

// partition drops all packets between p and the other processes until heal is called. The test's
// client can still reach p.
func (c *cluster) partition(p *localcluster.Process) (heal func()) {
	host := c.hosts[p.IP]
	_, err := host.Command(fmt.Sprintf("add rule inet t in ip saddr != %[1]s counter drop\nadd rule inet t out ip daddr != %[1]s counter drop\n",
		fmt.Sprintf("{ 127.0.0.1, %s, %s.254 }", p.IP, c.network.Subnet)), "nft", "-f", "-")
	require.NoError(c.t, err)
	return func() {
		rules, err := host.Command("list table inet t\nflush table inet t\n", "nft", "-f", "-")
		require.NoError(c.t, err)
		require.Regexp(c.t, `packets [1-9]`, rules, "the partition must drop packets")
	}
}

// await calls check until it returns nil. It fails the test on timeout or if a process has exited.
func (c *cluster) await(description string, check func() error) {
	c.t.Helper()
	require.NoError(c.t, c.poll(awaitTimeout, check), "waiting for %s", description)
}

// poll is like await, but returns the last error on timeout.
func (c *cluster) poll(timeout time.Duration, check func() error) (err error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()

	logged := time.Now()
	for range ctxtime.TicksFromNow(ctx, pollInterval) {
		for p := range c.wanted {
			require.True(c.t, p.Running(), "%s has exited", p.Name)
		}
		if err = check(); err == nil {
			break
		}
		if time.Since(logged) > 20*time.Second {
			logged = time.Now()
			c.t.Logf("%s: still waiting: %v", logged.Format(time.TimeOnly), err)
		}
	}
	return err
}

func (c *cluster) awaitReady() {
	for p := range c.wanted {
		require.NoError(c.t, p.WaitReady(c.t.Context(), c.client.http))
	}
}

// awaitRecovery waits until exactly the wanted instances are ready, discovered and own partitions.
func (c *cluster) awaitRecovery() {
	c.t.Helper()
	c.awaitReady()

	for _, service := range []string{"sampling", "ingestion", "assembly", "logs", "anomaly", "diagnosis", "remediation"} {
		c.await("Consul to list "+service, func() error {
			body, err := c.client.do(c.t.Context(), http.MethodGet, c.urls("consul")[0]+"/v1/health/service/triflow-"+service+"?passing", "", "", nil)
			if err != nil {
				return err
			}
			var instances []struct{}
			if err := json.Unmarshal(body, &instances); err != nil {
				return err
			}
			return expect("instances", len(instances), len(c.replicas(service)))
		})
	}
	c.await("partitions", c.checkOwners)
}

func (c *cluster) checkOwners() error {
	var list ingestionv1.ListDestinationsResponse
	if err := c.client.get(c.t.Context(), "", "/api/v1/ingestion/destinations", &list); err != nil {
		return err
	}

	owners := map[string]bool{}
	for _, d := range list.GetDestinations() {
		for _, e := range d.GetEndpoints() {
			owners[e.GetAddress()] = owners[e.GetAddress()] || e.GetPartitions() > 0
		}
	}

	for _, p := range slices.Concat(c.Instances("assembly"), c.Instances("logs")) {
		if err := expect("ownership of "+p.Name, owners[p.RPCAddress], c.wanted[p]); err != nil {
			return err
		}
	}
	return nil
}

func expect[T comparable](name string, got, want T) error {
	if got != want {
		return fmt.Errorf("%s: got %v, want %v", name, got, want)
	}
	return nil
}
