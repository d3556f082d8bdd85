package cases

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/pkg/sampling/policy/importer"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/harness/program"
)

// node is a sampling voter with its own assembly and ingestion. The three processes are started and
// killed together.
type node struct {
	commands  [][]string
	processes []*program.Program
	conns     []*grpc.ClientConn

	samplingv1.SamplingServiceClient
	assemblyv1.AssemblyServiceClient
	collectorpb.TraceServiceClient
}

// config is the node configuration of a case. Policies use the Collector's types, with their
// settings inlined.
type config struct {
	Wait      string           `json:"decision_wait"`
	MaxTraces int              `json:"max_traces"`
	Policies  []map[string]any `json:"policies"`
	Default   string           `json:"default"`
}

// pendingBytes is assembly's smallest allowed memory limit.
const pendingBytes = 1 << 20

// paddingBytes returns the trace size at which more than MaxTraces traces fill three quarters of
// pendingBytes, which triggers early decisions. It returns 0 if there is no limit.
func (c config) paddingBytes() int {
	if c.MaxTraces == 0 {
		return 0
	}
	return pendingBytes * 3 / (4*c.MaxTraces + 2)
}

// unreachableTarget is the address of services that the cases do not need.
const unreachableTarget = "static:///127.0.0.1:9"

// newNodes configures size nodes with their data in dir, without starting them.
func newNodes(binary, dir, clickhouse string, size int, c config) ([]*node, error) {
	const portsPerNode = 4
	ports, err := loopback.Ports(portsPerNode * size)
	if err != nil {
		return nil, err
	}

	address := func(i, port int) string { return "127.0.0.1:" + ports[portsPerNode*i+port] }
	var members, rpcAddrs []string
	for i := range size {
		members = append(members, fmt.Sprintf("v%d=%s", i+1, address(i, 0)))
		rpcAddrs = append(rpcAddrs, fmt.Sprintf("v%d=%s", i+1, address(i, 1)))
	}
	var nodes []*node
	for i := range size {
		name, data := fmt.Sprintf("v%d", i+1), filepath.Join(dir, fmt.Sprint(i+1))
		common := []string{"--data", data, "--admin", "127.0.0.1:0"}
		assemblyFlags := []string{"--clickhouse", clickhouse}
		if c.MaxTraces > 0 {
			assemblyFlags = append(assemblyFlags, "--assembly-max-pending-bytes", fmt.Sprint(pendingBytes))
		}
		if c.Wait != "" {
			assemblyFlags = append(assemblyFlags, "--assembly-trace-idle-timeout", c.Wait, "--assembly-trace-max-wait", c.Wait)
		}

		n := &node{commands: [][]string{
			slices.Concat([]string{
				binary, "sampling", "--listen", address(i, 1), "--sampling-node", name, "--sampling-raft", address(i, 0),
				"--sampling-voters", strings.Join(members, ";"), "--sampling-voter-rpc", strings.Join(rpcAddrs, ";"),
			}, common),
			slices.Concat([]string{
				binary, "assembly", "--listen", address(i, 2), "--peer", "sampling=static:///" + address(i, 1), "--peer", "anomaly=" + unreachableTarget,
			}, assemblyFlags, common),
			slices.Concat([]string{
				binary, "ingestion", "--listen", "127.0.0.1:0", "--ingestion-grpc", address(i, 3), "--ingestion-http", "127.0.0.1:0",
				"--peer", "assembly=static:///" + address(i, 2), "--peer", "logs=" + unreachableTarget, "--peer", "anomaly=" + unreachableTarget,
			}, common),
		}}
		for port := 1; port < portsPerNode; port++ {
			conn, err := grpc.NewClient(address(i, port), grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				return nil, err
			}

			n.conns = append(n.conns, conn)
		}

		n.SamplingServiceClient = samplingv1.NewSamplingServiceClient(n.conns[0])
		n.AssemblyServiceClient = assemblyv1.NewAssemblyServiceClient(n.conns[1])
		n.TraceServiceClient = collectorpb.NewTraceServiceClient(n.conns[2])
		nodes = append(nodes, n)
	}
	return nodes, nil
}

func (n *node) start() error {
	for _, command := range n.commands {
		p, err := program.Start(command[0], nil, command[1:]...)
		if err != nil {
			return err
		}

		n.processes = append(n.processes, p)
	}
	return nil
}

// kill stops the processes with SIGINT if graceful is set, and with SIGKILL otherwise.
func (n *node) kill(graceful bool) error {
	var errs []error
	for _, p := range slices.Backward(n.processes) {
		if graceful {
			errs = append(errs, p.Stop())
		} else {
			errs = append(errs, p.Kill())
		}
	}

	n.processes = nil
	return errors.Join(errs...)
}

// close kills the node and closes its connections.
func (n *node) close() error {
	err := n.kill(false)
	for _, c := range n.conns {
		err = errors.Join(err, c.Close())
	}
	return err
}

// output returns the output of the running processes.
func (n *node) output() string {
	var all strings.Builder
	for _, p := range n.processes {
		all.WriteString(p.Output())
	}
	return all.String()
}

// policySet converts the policies of a case. It fails if any is unsupported.
func (c config) policySet() (*samplingv1.PolicySet, error) {
	var list []map[string]any
	for _, p := range c.Policies {
		kind := fmt.Sprint(p["type"])
		settings := maps.Clone(p)
		delete(settings, "name")
		delete(settings, "type")
		if codes, ok := settings["codes"]; ok {
			delete(settings, "codes")
			settings["status_codes"] = codes
		}
		if nested, ok := p[kind].(map[string]any); ok {
			settings = nested
		}

		list = append(list, map[string]any{"name": p["name"], "type": kind, kind: settings})
	}

	set := &samplingv1.PolicySet{}
	if len(list) > 0 {
		var err error
		if set, _, err = importer.Collector([]byte(toJSON(map[string]any{"policies": list}))); err != nil {
			return nil, unknown("policies: " + err.Error())
		}
	}

	switch c.Default {
	case "", "drop":
	case "keep":
		set.Policies = append(set.Policies, &samplingv1.Policy{
			Name: "default", Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}, Otherwise: len(set.GetPolicies()) > 0,
		})
	default:
		return nil, unknown("default " + c.Default)
	}
	return set, nil
}

// applyPolicies activates set, retrying until the cluster has a leader.
func (n *node) applyPolicies(ctx context.Context, set *samplingv1.PolicySet) error {
	return eventually(ctx, time.Minute, func() error {
		current, err := n.GetPolicySet(ctx, &samplingv1.GetPolicySetRequest{})
		if err != nil {
			return err
		}

		_, err = n.UpdatePolicySet(ctx, &samplingv1.UpdatePolicySetRequest{PolicySet: set, Etag: current.GetPolicySet().GetEtag()})
		return err
	})
}
