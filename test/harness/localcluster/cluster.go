// Package localcluster runs replicas of the Triflow services with Consul, Redis and ClickHouse as
// child processes. It finds consul, redis-server and chserver on PATH.
package localcluster

import (
	"crypto/rand"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/testing/loopback"
)

// Voters is the number of sampling instances.
const Voters = 3

// Options configures a Cluster.
type Options struct {
	// Dir holds the data directory, log and PID file of each process.
	Dir string
	// Binary is the path of triflow.
	Binary string
	// Replicas is the number of instances of each service other than sampling, at most 10.
	Replicas int
	// Host returns the IP address for another process, and a command that runs its arguments on that
	// host. If it is nil, all processes use 127.0.0.1. Otherwise the services share a random secret.
	Host func() (ip string, wrapper []string)
	// DefaultPorts makes the first ingestion and gateway instances use the default public ports.
	DefaultPorts bool
	// Flags holds additional flags by service.
	Flags map[string][]string
}

// Cluster is a set of processes with fixed addresses. The caller starts and stops them.
type Cluster struct {
	// Stores holds Consul, Redis and ClickHouse, and Services the Triflow processes.
	Stores, Services []*Process

	opts   Options
	ports  []string // not yet assigned
	common []string // flags that connect a service to the stores
}

// New assigns addresses to the processes of a cluster.
func New(o Options) (*Cluster, error) {
	ports, err := loopback.Ports(20 + 20*o.Replicas)
	if err != nil {
		return nil, err
	}

	c := &Cluster{opts: o, ports: ports}
	c.addStores()

	if o.Host != nil {
		c.common = append(c.common, "--internal-secret="+rand.Text()+rand.Text())
	}

	c.addVoters()

	for i := range o.Replicas {
		for _, service := range []string{"assembly", "logs", "anomaly", "diagnosis", "remediation"} {
			c.addService(service, i)
		}

		ingestion, gateway := c.addService("ingestion", i), c.addService("gateway", i)
		grpc, http, api := c.address(ingestion), c.address(ingestion), c.address(gateway)
		if i == 0 && o.DefaultPorts {
			grpc, http, api = ingestion.IP+":4317", ingestion.IP+":4318", gateway.IP+":8080"
		}

		ingestion.URL, gateway.URL = "http://"+http, "http://"+api
		ingestion.Args = append(ingestion.Args, "--ingestion-name="+ingestion.Name, "--ingestion-grpc="+grpc, "--ingestion-http="+http)
		gateway.Args = append(gateway.Args, "--gateway-listen="+api)
	}
	return c, nil
}

// Instances returns the processes of a Triflow service, or of "consul", "redis" or "clickhouse".
func (c *Cluster) Instances(service string) []*Process {
	return slices.DeleteFunc(slices.Concat(c.Stores, c.Services), func(p *Process) bool { return p.Service != service })
}

// NewProcess returns a process that runs args and keeps its files in the cluster's directory.
func (c *Cluster) NewProcess(name string, args ...string) *Process {
	p := &Process{Name: name, Service: name, IP: "127.0.0.1", Dir: filepath.Join(c.opts.Dir, name)}
	if c.opts.Host != nil {
		p.IP, p.Args = c.opts.Host()
	}

	p.Args = slices.Concat(p.Args, args)
	return p
}

func (c *Cluster) port() (port string) {
	port, c.ports = c.ports[0], c.ports[1:]
	return port
}

func (c *Cluster) address(p *Process) string { return net.JoinHostPort(p.IP, c.port()) }

func (c *Cluster) addStores() {
	consul, port := c.NewProcess("consul", "consul", "agent", "-dev", "-log-level=info", "-dns-port=-1", "-grpc-port=-1", "-serf-wan-port=-1"), c.port()
	consul.Args = append(consul.Args, "-bind="+consul.IP, "-client="+consul.IP, "-http-port="+port, "-server-port="+c.port(), "-serf-lan-port="+c.port())
	consul.URL = "http://" + net.JoinHostPort(consul.IP, port)
	consul.readyURL = consul.URL + "/v1/catalog/services"

	redis, port := c.NewProcess("redis", "redis-server", "--save", "", "--protected-mode", "no", "--dir", c.opts.Dir), c.port()
	redis.Args = append(redis.Args, "--bind", redis.IP, "--port", port)
	redis.URL = "redis://" + net.JoinHostPort(redis.IP, port)

	clickhouse := c.NewProcess("clickhouse", "chserver")
	address := c.address(clickhouse)
	clickhouse.Args = append(clickhouse.Args, "-listen", address, "-data", clickhouse.Dir)
	clickhouse.URL = "http://" + address
	clickhouse.readyURL = clickhouse.URL + "/ping"

	c.Stores = []*Process{consul, redis, clickhouse}
	c.common = []string{"--discovery=consul", "--consul=" + consul.URL, "--redis=" + redis.URL, "--clickhouse=" + clickhouse.URL}
}

func (c *Cluster) addService(service string, i int) *Process {
	p := c.NewProcess(fmt.Sprintf("%s-%d", service, i), c.opts.Binary, service)
	admin := c.address(p)
	p.Service, p.Index, p.AdminURL, p.readyURL = service, i, "http://"+admin, "http://"+admin+"/readyz"
	p.Args = slices.Concat(p.Args, []string{"--data=" + p.Dir, "--admin=" + admin}, c.common, c.opts.Flags[service])
	if service != "gateway" {
		p.RPCAddress = c.address(p)
		p.Args = append(p.Args, "--listen="+p.RPCAddress)
	}

	c.Services = append(c.Services, p)
	return p
}

// addVoters adds the sampling instances. Their node IDs are their names.
func (c *Cluster) addVoters() {
	var raft, rpc []string
	for i := range Voters {
		p := c.addService("sampling", i)
		address := c.address(p)
		raft, rpc = append(raft, p.Name+"="+address), append(rpc, p.Name+"="+p.RPCAddress)
		p.Args = append(p.Args, "--sampling-node="+p.Name, "--sampling-raft="+address,
			"--sampling-opamp=127.0.0.1:0", "--sampling-remote-grpc=127.0.0.1:0", "--sampling-remote-http=127.0.0.1:0")
	}

	for _, p := range c.Instances("sampling") {
		p.Args = append(p.Args, "--sampling-voters="+strings.Join(raft, ";"), "--sampling-voter-rpc="+strings.Join(rpc, ";"))
	}
}
