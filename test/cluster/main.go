// Command cluster runs replicas of the services on Consul, Redis and ClickHouse, with the demo shop,
// until it is interrupted. "make run-cluster" starts it in the root of the repository.
//
// A process that exits is restarted after a delay, so that you can kill any of them and watch the
// failover. Data and logs are in a temporary directory that is deleted on exit.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/triflow/triflow/internal/loopback"
	"github.com/triflow/triflow/pkg/ctxtime"
)

const (
	gatewayAddress = "127.0.0.1:8080"
	voters         = 3
	replicas       = 2
	startTimeout   = 3 * time.Minute
	stopTimeout    = 10 * time.Second
)

const instructions = `
Triflow is running. Press Ctrl-C to stop it and delete its data.

  Web UI     http://%[1]s
  OTLP       127.0.0.1:4317 (gRPC) and 127.0.0.1:4318 (HTTP)
  Shop       http://127.0.0.1:7070 (control API); a faulty version is deployed in one minute
  Logs       %[2]s/NAME.log

A process that you kill is restarted after %[3]v:
  kill -9 $(cat %[2]s/assembly-0.pid)
`

// process is a command that the cluster keeps running.
type process struct {
	name string
	args []string
	// ready is a URL that returns 200 once the process is ready, or "".
	ready string
}

// cluster supervises processes.
type cluster struct {
	dir          string
	restartDelay time.Duration
	ports        []string // not yet assigned
	running      sync.WaitGroup
}

func main() {
	c := new(cluster)
	flag.DurationVar(&c.restartDelay, "restart-delay", time.Minute, "time until a process that has exited is restarted")
	flag.Parse()
	log.SetFlags(log.Ltime)
	if err := c.run(); err != nil {
		log.Fatal(err)
	}
}

func (c *cluster) run() (err error) {
	if err := checkPrerequisites(); err != nil {
		return err
	}
	if c.ports, err = loopback.Ports(64); err != nil {
		return err
	}
	if c.dir, err = os.MkdirTemp("", "triflow-cluster-"); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err = c.start(ctx)
	if err == nil {
		fmt.Printf(instructions, gatewayAddress, c.dir, c.restartDelay)
		<-ctx.Done()
	}
	interrupted := ctx.Err() != nil
	stop()
	c.running.Wait()
	if !interrupted {
		return err // the logs remain
	}
	return os.RemoveAll(c.dir)
}

func checkPrerequisites() (err error) {
	for _, name := range []string{"triflow", "consul", "redis-server", "chserver"} {
		_, missing := exec.LookPath(name)
		err = errors.Join(err, missing)
	}
	for _, address := range []string{gatewayAddress, "127.0.0.1:4317", "127.0.0.1:4318", "127.0.0.1:7070"} {
		l, inUse := net.Listen("tcp", address)
		if err = errors.Join(err, inUse); inUse == nil {
			_ = l.Close()
		}
	}
	return err
}

func (c *cluster) start(ctx context.Context) error {
	stores, common := c.stores()
	secret := rand.Text()
	shop := process{name: "shop", args: []string{"triflow", "shop", "--fault=bad-deploy", "--webhook-secret=" + secret}}
	for _, stage := range [][]process{stores, c.services(common, secret), {shop}} {
		for _, p := range stage {
			c.running.Go(func() { c.supervise(ctx, p) })
		}
		for _, p := range stage {
			if err := waitReady(ctx, p.ready); err != nil {
				return fmt.Errorf("%s is not ready; see %s.log: %w", p.name, filepath.Join(c.dir, p.name), err)
			}
			log.Printf("started %s", p.name)
		}
	}
	return nil
}

func (c *cluster) port() (port string) {
	port, c.ports = c.ports[0], c.ports[1:]
	return port
}

func (c *cluster) address() string { return "127.0.0.1:" + c.port() }

// stores returns Consul, Redis and ClickHouse, and the flags that connect a service to them.
func (c *cluster) stores() ([]process, []string) {
	consul, redis, clickhouse := c.port(), c.port(), c.address()
	consulURL := "http://127.0.0.1:" + consul
	all := []process{
		{"consul", []string{
			"consul", "agent", "-dev", "-log-level=info", "-bind=127.0.0.1", "-http-port=" + consul, "-server-port=" + c.port(),
			"-serf-lan-port=" + c.port(), "-dns-port=-1", "-grpc-port=-1", "-serf-wan-port=-1",
		}, consulURL + "/v1/catalog/services"},
		{"redis", []string{"redis-server", "--port", redis, "--bind", "127.0.0.1", "--save", "", "--dir", c.dir}, ""},
		{"clickhouse", []string{"chserver", "-listen", clickhouse, "-data", filepath.Join(c.dir, "clickhouse")}, "http://" + clickhouse + "/ping"},
	}
	return all, []string{"--discovery=consul", "--consul=" + consulURL, "--redis=redis://127.0.0.1:" + redis, "--clickhouse=http://" + clickhouse}
}

// services returns the Triflow processes. secret signs the webhooks to the shop.
func (c *cluster) services(common []string, secret string) (all []process) {
	add := func(service string, i int, flags ...string) {
		name, admin := fmt.Sprintf("%s-%d", service, i), c.address()
		args := []string{"triflow", service, "--data=" + filepath.Join(c.dir, name), "--admin=" + admin}
		all = append(all, process{name, slices.Concat(args, common, flags), "http://" + admin + "/readyz"})
	}
	var raft, rpc []string
	for i := range voters {
		raft, rpc = append(raft, fmt.Sprintf("%d=%s", i, c.address())), append(rpc, fmt.Sprintf("%d=%s", i, c.address()))
	}
	for i := range voters {
		node, raftAddress, _ := strings.Cut(raft[i], "=")
		add("sampling", i, "--listen="+strings.TrimPrefix(rpc[i], node+"="), "--sampling-node="+node, "--sampling-raft="+raftAddress,
			"--sampling-voters="+strings.Join(raft, ";"), "--sampling-voter-rpc="+strings.Join(rpc, ";"),
			"--sampling-opamp=127.0.0.1:0", "--sampling-remote-grpc=127.0.0.1:0", "--sampling-remote-http=127.0.0.1:0")
	}
	for i := range replicas {
		for _, service := range []string{"assembly", "logs", "anomaly", "diagnosis"} {
			add(service, i, "--listen="+c.address())
		}
		add("remediation", i, "--listen="+c.address(), "--remediation-playbooks=tilt/shop/playbooks.yaml", "--remediation-cooldown=0s",
			"--remediation-webhook-allow=127.0.0.1", "--remediation-webhook-secret="+secret, "--remediation-notify-external-url=http://"+gatewayAddress)
		ingestion, gateway := []string{"--listen=" + c.address(), fmt.Sprintf("--ingestion-name=ingestion-%d", i)}, gatewayAddress
		if i > 0 { // only the first replica uses the default ports
			ingestion, gateway = append(ingestion, "--ingestion-grpc="+c.address(), "--ingestion-http="+c.address()), c.address()
		}
		add("ingestion", i, ingestion...)
		add("gateway", i, "--gateway-listen="+gateway)
	}
	return all
}

// supervise runs p until ctx is done.
func (c *cluster) supervise(ctx context.Context, p process) {
	for ctx.Err() == nil {
		if err := c.runOnce(ctx, p); ctx.Err() == nil {
			log.Printf("%s exited (%v) and restarts in %v", p.name, err, c.restartDelay)
			_ = ctxtime.Sleep(ctx, c.restartDelay)
		}
	}
}

func (c *cluster) runOnce(ctx context.Context, p process) error {
	path := filepath.Join(c.dir, p.name)
	output, err := os.OpenFile(path+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer output.Close()
	cmd := exec.CommandContext(ctx, p.args[0], p.args[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = output, output, stopTimeout
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	if err := cmd.Start(); err != nil {
		return err
	}
	err = os.WriteFile(path+".pid", fmt.Appendln(nil, cmd.Process.Pid), 0o600)
	return errors.Join(err, cmd.Wait())
}

func waitReady(ctx context.Context, url string) error {
	if url == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	for range ctxtime.TicksFromNow(ctx, 200*time.Millisecond) {
		if response, err := http.DefaultClient.Do(request); err == nil {
			_ = response.Body.Close()
			if response.StatusCode == http.StatusOK {
				return nil
			}
		}
	}
	return ctx.Err()
}
