package sampling

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/services/sampling/internal/cluster"
	"github.com/triflow/triflow/services/sampling/internal/decide"
)

// Config configures cluster membership, listeners and decision retention.
type Config struct {
	Node         string            `name:"node" default:"node-1" help:"Name of this voter. Must be unique in the cluster and must not change."`
	Raft         string            `name:"raft" default:"127.0.0.1:0" help:"Listen address for Raft traffic (host:port)."`
	Voters       map[string]string `name:"voters" help:"Raft addresses of the initial voters, including this one (name=host:port). Empty runs a single voter. After bootstrap, membership is stored in Raft." placeholder:"NAME=ADDRESS"`
	Join         []string          `name:"join" help:"Raft addresses of voters in an existing cluster to join (host:port)."`
	VoterRPC     map[string]string `name:"voter-rpc" help:"gRPC addresses of the voters, used to forward requests to the leader (name=host:port)." placeholder:"NAME=ADDRESS"`
	OpAMP        string            `name:"opamp" default:"127.0.0.1:4320" help:"Listen address for OpAMP over WebSocket and HTTP. Empty disables it."`
	RemoteGRPC   string            `name:"remote-grpc" default:"127.0.0.1:5779" help:"Listen address for Jaeger remote sampling over gRPC. Empty disables it."`
	RemoteHTTP   string            `name:"remote-http" default:"127.0.0.1:5778" help:"Listen address for Jaeger remote sampling over HTTP. Empty disables it."`
	RaftGroups   int               `name:"raft-groups" default:"1" help:"Number of Raft groups that partition the decisions: 1, 2, 4, 8 or 16. Must match on all voters and cannot change after bootstrap."`
	Retention    time.Duration     `name:"retention" default:"1h" help:"Retention of sampling decisions (1s to 3650d). Should exceed the longest span delay. The leader's value applies."`
	MaxDecisions int               `name:"max-decisions" default:"4000000" help:"Maximum retained decisions (1 to 1073741824); the oldest are evicted first. One million use 32 MB. The leader's value applies."`
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	var errs []error
	add := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if n := len(c.Node); n < 1 || n > 64 {
		add("sampling.node must be 1 to 64 characters, got %d", n)
	}
	if _, _, err := net.SplitHostPort(c.Raft); err != nil {
		add("sampling.raft must be host:port, got %q", c.Raft)
	}
	if _, _, err := net.SplitHostPort(c.OpAMP); err != nil && c.OpAMP != "" {
		add("sampling.opamp must be host:port or empty, got %q", c.OpAMP)
	}
	if _, _, err := net.SplitHostPort(c.RemoteGRPC); c.RemoteGRPC != "" && err != nil {
		add("sampling.remote-grpc must be host:port or empty, got %q", c.RemoteGRPC)
	}
	if _, _, err := net.SplitHostPort(c.RemoteHTTP); c.RemoteHTTP != "" && err != nil {
		add("sampling.remote-http must be host:port or empty, got %q", c.RemoteHTTP)
	}

	errs = append(errs,
		settings.CheckRange("sampling.max-decisions", c.MaxDecisions, 1, decide.MaxLimit),
		settings.CheckRange("sampling.retention", c.Retention, time.Second, decide.MaxRetention),
	)
	if c.RaftGroups < 1 || c.RaftGroups > cluster.MaxGroups || c.RaftGroups&(c.RaftGroups-1) != 0 {
		add("sampling.raft-groups must be 1, 2, 4, 8 or %d, got %d", cluster.MaxGroups, c.RaftGroups)
	}
	if _, in := c.Voters[c.Node]; !in && len(c.Voters) > 0 {
		add("sampling.voters must include this node (%q)", c.Node)
	}

	for _, name := range slices.Sorted(maps.Keys(c.Voters)) {
		if _, port, err := net.SplitHostPort(c.Voters[name]); err != nil || port == "0" {
			add("sampling.voters[%s] must be host:port, got %q", name, c.Voters[name])
		}
	}

	for i, address := range c.Join {
		if _, port, err := net.SplitHostPort(address); err != nil || port == "0" {
			add("sampling.join[%d] must be host:port, got %q", i, address)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(c.VoterRPC)) {
		if _, in := c.Voters[name]; !in && name != c.Node {
			add("sampling.voter-rpc[%s] must name a configured voter", name)
		}
		if _, _, err := net.SplitHostPort(c.VoterRPC[name]); err != nil {
			add("sampling.voter-rpc[%s] must be host:port, got %q", name, c.VoterRPC[name])
		}
	}
	return errors.Join(errs...)
}
