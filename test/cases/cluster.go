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

	"github.com/triflow/triflow/internal/loopback"
	"github.com/triflow/triflow/pkg/sampling/policy/importer"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/program"
)

// node is a voter with an assembly and an ingestion that know no others: three processes, which live and die together.
type node struct {
	commands [][]string
	alive    []*program.Program
	conns    []*grpc.ClientConn

	samplingv1.SamplingServiceClient
	assemblyv1.AssemblyServiceClient
	collectorpb.TraceServiceClient
}

// config is how the nodes of a case are set. Policies are those of the Collector, each with its settings beside its type.
type config struct {
	Wait      string           `json:"decision_wait"`
	MaxTraces int              `json:"max_traces"`
	Policies  []map[string]any `json:"policies"`
	Default   string           `json:"default"`
}

// pendingBytes is the least memory that assembly can be given.
const pendingBytes = 1 << 20

// weight is how large a trace has to be so that more than MaxTraces put assembly under pressure, at three quarters of its
// memory. 0: as it is.
func (c config) weight() int {
	if c.MaxTraces == 0 {
		return 0
	}
	return pendingBytes * 3 / (4*c.MaxTraces + 2)
}

// nowhere is an address that nobody listens on, for neighbours that the case does without.
const nowhere = "static:///127.0.0.1:9"

// newNodes prepares so many nodes with their data in dir.
func newNodes(binary, dir string, size int, c config) ([]*node, error) {
	const each = 4 // ports
	ports, err := loopback.Ports(each * size)
	if err != nil {
		return nil, err
	}
	at := func(i, port int) string { return "127.0.0.1:" + ports[each*i+port] }
	var members, calls []string
	for i := range size {
		members = append(members, fmt.Sprintf("v%d=%s", i+1, at(i, 0)))
		calls = append(calls, fmt.Sprintf("v%d=%s", i+1, at(i, 1)))
	}
	var nodes []*node
	for i := range size {
		name, data := fmt.Sprintf("v%d", i+1), filepath.Join(dir, fmt.Sprint(i+1))
		common := []string{"--data", data, "--admin", "127.0.0.1:0"}
		var settle []string
		if c.MaxTraces > 0 {
			settle = append(settle, "--assembly-max-pending-bytes", fmt.Sprint(pendingBytes))
		}
		if c.Wait != "" {
			settle = append(settle, "--assembly-quiet", c.Wait, "--assembly-deadline", c.Wait)
		}
		n := &node{commands: [][]string{
			slices.Concat([]string{
				binary, "sampling", "--listen", at(i, 1), "--sampling-node", name, "--sampling-raft", at(i, 0),
				"--sampling-voters", strings.Join(members, ";"), "--sampling-voter-rpc", strings.Join(calls, ";"),
			}, common),
			slices.Concat([]string{
				binary, "assembly", "--listen", at(i, 2), "--peer", "sampling=static:///" + at(i, 1), "--peer", "anomaly=" + nowhere,
			}, settle, common),
			slices.Concat([]string{
				binary, "ingestion", "--listen", "127.0.0.1:0", "--ingestion-grpc", at(i, 3), "--ingestion-http", "127.0.0.1:0",
				"--peer", "assembly=static:///" + at(i, 2), "--peer", "logs=" + nowhere, "--peer", "anomaly=" + nowhere,
			}, common),
		}}
		for port := 1; port < each; port++ {
			conn, err := grpc.NewClient(at(i, port), grpc.WithTransportCredentials(insecure.NewCredentials()))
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

// start runs the processes of a node that is down.
func (n *node) start() error {
	for _, command := range n.commands {
		p, err := program.Start(command[0], nil, command[1:]...)
		if err != nil {
			return err
		}
		n.alive = append(n.alive, p)
	}
	return nil
}

// kill ends a node as a crash does, or as Ctrl-C does.
func (n *node) kill(gently bool) error {
	var errs []error
	for _, p := range slices.Backward(n.alive) {
		if gently {
			errs = append(errs, p.Stop())
		} else {
			errs = append(errs, p.Kill())
		}
	}
	n.alive = nil
	return errors.Join(errs...)
}

// end lets go of all that a node has.
func (n *node) end() error {
	err := n.kill(false)
	for _, c := range n.conns {
		err = errors.Join(err, c.Close())
	}
	return err
}

// said is the output of the processes that run.
func (n *node) said() string {
	var all strings.Builder
	for _, p := range n.alive {
		all.WriteString(p.Output())
	}
	return all.String()
}

// policySet translates the policies of a case. What cannot be translated whole is an error.
func (c config) policySet() (*samplingv1.PolicySet, error) {
	var list []map[string]any
	for _, p := range c.Policies {
		kind := fmt.Sprint(p["type"])
		settings := maps.Clone(p)
		delete(settings, "name")
		delete(settings, "type")
		if codes, is := settings["codes"]; is {
			delete(settings, "codes")
			settings["status_codes"] = codes
		}
		if nested, is := p[kind].(map[string]any); is {
			settings = nested
		}
		list = append(list, map[string]any{"name": p["name"], "type": kind, kind: settings})
	}
	set := &samplingv1.PolicySet{}
	if len(list) > 0 {
		var report []importer.Line
		var err error
		if set, report, err = importer.Collector([]byte(show(map[string]any{"policies": list}))); err != nil {
			return nil, err
		}
		for _, line := range report {
			if line.Fate == importer.LeftOut {
				return nil, unknown("policy " + line.String())
			}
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

// agree has the nodes judge by a set, as soon as they have a leader.
func (n *node) agree(ctx context.Context, set *samplingv1.PolicySet) error {
	return eventually(ctx, time.Minute, func() error {
		now, err := n.GetPolicySet(ctx, &samplingv1.GetPolicySetRequest{})
		if err != nil {
			return err
		}
		_, err = n.UpdatePolicySet(ctx, &samplingv1.UpdatePolicySetRequest{PolicySet: set, Etag: now.GetPolicySet().GetEtag()})
		return err
	})
}
