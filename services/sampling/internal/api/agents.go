package api

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	defaultAgentsPage = 100
	maxAgentsPage     = 1000
	fanoutTimeout     = 2 * time.Second
)

// ListAgents merges the agents of all voters. If an agent appears twice, its latest report wins.
func (s *Server) ListAgents(ctx context.Context, in *samplingv1.ListAgentsRequest) (*samplingv1.ListAgentsResponse, error) {
	var violations rpc.Violations
	size, after := pagination.Parse(&violations, in, defaultAgentsPage, maxAgentsPage)
	if err := violations.Err(); err != nil {
		return nil, err
	}

	out := &samplingv1.ListAgentsResponse{Agents: s.deps.Agents.List(tenant.FromContext(ctx), after, size+1)}
	for _, a := range out.GetAgents() {
		a.NodeId = s.deps.Node.Name()
	}
	if in.GetPageToken() == "" {
		out.RemoteSamplers = s.deps.Remote.Samplers(tenant.FromContext(ctx))
	}

	more := false
	if len(metadata.ValueFromIncomingContext(ctx, ForwardedKey)) == 0 {
		more = s.queryPeers(ctx, in, out)
	}

	out.RemoteSamplers = mergeSamplers(out.GetRemoteSamplers())
	slices.SortFunc(out.Agents, compareAgents)
	out.Agents = slices.CompactFunc(out.Agents, func(a, b *samplingv1.Agent) bool { return a.GetInstanceId() == b.GetInstanceId() })
	if len(out.Agents) > size || more {
		out.Agents = out.Agents[:min(size, len(out.Agents))]
		out.NextPageToken = pagination.Encode(in, out.Agents[len(out.Agents)-1].GetInstanceId())
	}

	if auth.NeedsRedaction(ctx) {
		for _, a := range out.GetAgents() {
			a.ConfigError = redactError(a.GetConfigError())
			a.HealthError = redactError(a.GetHealthError())
		}
	}
	return out, nil
}

// compareAgents orders reports by instance ID and then by time, latest first.
func compareAgents(a, b *samplingv1.Agent) int {
	if c := strings.Compare(a.GetInstanceId(), b.GetInstanceId()); c != 0 {
		return c
	}
	return b.GetLastSeenTime().AsTime().Compare(a.GetLastSeenTime().AsTime())
}

// redactError replaces an error that an agent reported, which can quote its configuration.
func redactError(text string) string {
	if text == "" {
		return ""
	}
	return "The error is redacted. Reading it requires the operate role."
}

// mergeSamplers sums the counts per service and sorts them by service name.
func mergeSamplers(all []*samplingv1.RemoteSampler) (sums []*samplingv1.RemoteSampler) {
	slices.SortFunc(all, func(a, b *samplingv1.RemoteSampler) int { return strings.Compare(a.GetService(), b.GetService()) })

	for _, s := range all {
		if n := len(sums); n > 0 && sums[n-1].GetService() == s.GetService() {
			sums[n-1].Responses += s.GetResponses()
		} else {
			sums = append(sums, s)
		}
	}
	return sums
}

// queryPeers appends the same page from every other voter and reports whether any has more pages.
func (s *Server) queryPeers(ctx context.Context, in *samplingv1.ListAgentsRequest, out *samplingv1.ListAgentsResponse) (more bool) {
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(tenant.Propagate(ctx), ForwardedKey, s.deps.Node.Name()), fanoutTimeout)
	defer cancel()

	var mu sync.Mutex // guards out and more
	var group sync.WaitGroup
	for _, voter := range s.voters() {
		node := voter.GetNodeId()
		if node == s.deps.Node.Name() {
			continue
		}
		group.Go(func() {
			address := cmp.Or(voter.GetRpcAddress(), s.deps.VoterRPC[node])
			var got *samplingv1.ListAgentsResponse
			c, err := s.peers.client(address)
			if err == nil {
				got, err = c.ListAgents(ctx, in)
			}

			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				out.MissingNodeIds = append(out.MissingNodeIds, node)
				return
			}

			out.Agents = append(out.Agents, got.GetAgents()...)
			out.RemoteSamplers = append(out.RemoteSamplers, got.GetRemoteSamplers()...)
			more = more || got.GetNextPageToken() != ""
		})
	}

	group.Wait()
	slices.Sort(out.MissingNodeIds)
	return more
}
