package sampling

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/open-telemetry/opamp-go/client"
	"github.com/open-telemetry/opamp-go/client/types"
	"github.com/open-telemetry/opamp-go/protobufs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/opamp"
)

// collector is an OpAMP agent that applies any configuration not containing "broken".
type collector struct {
	client client.OpAMPClient

	mu      sync.Mutex // guards the fields below
	config  []byte
	offered int
}

func (c *collector) onMessage(ctx context.Context, m *types.MessageData) {
	if m.RemoteConfig == nil {
		return
	}

	body := m.RemoteConfig.GetConfig().GetConfigMap()["collector"].GetBody()
	status := &protobufs.RemoteConfigStatus{
		LastRemoteConfigHash: m.RemoteConfig.GetConfigHash(), Status: protobufs.RemoteConfigStatuses_RemoteConfigStatuses_APPLIED,
	}
	c.mu.Lock()
	c.offered++
	if bytes.Contains(body, []byte("broken")) {
		status.Status, status.ErrorMessage = protobufs.RemoteConfigStatuses_RemoteConfigStatuses_FAILED, "it is broken"
	} else {
		c.config = body
	}
	c.mu.Unlock()
	_ = c.client.SetRemoteConfigStatus(status) // verified through ListAgents
	_ = c.client.UpdateEffectiveConfig(ctx)
}

func (c *collector) effective(context.Context) (*protobufs.EffectiveConfig, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return &protobufs.EffectiveConfig{ConfigMap: &protobufs.AgentConfigMap{
		ConfigMap: map[string]*protobufs.AgentConfigObject{"": {Body: c.config}},
	}}, nil
}

// startCollector connects an agent to v for the duration of the test.
func startCollector(t *testing.T, v *voter, scheme string, id byte) *collector {
	t.Helper()
	return startTenantCollector(t, v, "", scheme, id)
}

func startTenantCollector(t *testing.T, v *voter, owner, scheme string, id byte) *collector {
	t.Helper()
	return startCollectorWithHeader(t, v, http.Header{tenant.Header: {owner}}, scheme, id)
}

func startCollectorWithHeader(t *testing.T, v *voter, header http.Header, scheme string, id byte) *collector {
	t.Helper()

	c := &collector{client: client.NewWebSocket(nil)}
	if scheme == "http" {
		c.client = client.NewHTTP(nil)
	}

	capabilities := protobufs.AgentCapabilities_AgentCapabilities_AcceptsRemoteConfig | protobufs.AgentCapabilities_AgentCapabilities_ReportsRemoteConfig |
		protobufs.AgentCapabilities_AgentCapabilities_ReportsEffectiveConfig | protobufs.AgentCapabilities_AgentCapabilities_ReportsHealth |
		protobufs.AgentCapabilities_AgentCapabilities_ReportsHeartbeat
	require.NoError(t, c.client.SetCapabilities(&capabilities))
	require.NoError(t, c.client.SetAgentDescription(&protobufs.AgentDescription{IdentifyingAttributes: []*protobufs.KeyValue{
		{Key: "service.name", Value: &protobufs.AnyValue{Value: &protobufs.AnyValue_StringValue{StringValue: "collector"}}},
	}}))
	require.NoError(t, c.client.SetHealth(&protobufs.ComponentHealth{Healthy: true}))

	beat := 20 * time.Millisecond
	require.NoError(t, c.client.Start(t.Context(), types.StartSettings{
		OpAMPServerURL: scheme + "://" + v.agents.Addr().String() + opamp.Path, InstanceUid: types.InstanceUid{id},
		Header: header, HeartbeatInterval: &beat, Callbacks: types.Callbacks{OnMessage: c.onMessage, GetEffectiveConfig: c.effective},
	}))
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		require.NoError(t, c.client.Stop(ctx))
	})
	return c
}

// awaitAgents polls ListAgents until wanted returns true.
func awaitAgents(t *testing.T, v *voter, wanted func([]*samplingv1.Agent) bool) (list []*samplingv1.Agent) {
	t.Helper()
	require.Eventually(t, func() bool {
		got, err := v.fleet.ListAgents(t.Context(), &samplingv1.ListAgentsRequest{})
		require.NoError(t, err)

		list = got.GetAgents()
		return wanted(list)
	}, testTimeout, testTick)
	return list
}

func TestAgentAppliesAndReportsConfig(t *testing.T) {
	for _, scheme := range []string{"ws", "http"} {
		t.Run(scheme, func(t *testing.T) {
			v := startSingle(t, t.TempDir(), nil)
			c := startCollector(t, v, scheme, 1)
			awaitAgents(t, v, func(l []*samplingv1.Agent) bool { return len(l) == 1 && l[0].GetHealthy() && l[0].GetConnected() })

			// state waits until the agent reports the given state and effective configuration.
			state := func(want samplingv1.ConfigState, runs string) *samplingv1.Agent {
				t.Helper()

				hash := fmt.Sprintf("%x", sha256.Sum256([]byte(runs)))
				return awaitAgents(t, v, func(l []*samplingv1.Agent) bool {
					return l[0].GetConfigState() == want && l[0].GetEffectiveConfigHash() == hash
				})[0]
			}
			first := update(t, v.documents, "agent.collector", "", "level: 1")
			require.Equal(t, []string{"agent.collector"}, state(samplingv1.ConfigState_CONFIG_STATE_APPLIED, "level: 1").GetDocuments())
			second := update(t, v.documents, "agent.collector", first.GetEtag(), "level: 2")
			state(samplingv1.ConfigState_CONFIG_STATE_APPLIED, "level: 2")

			third := update(t, v.documents, "agent.collector", second.GetEtag(), "level: broken")
			require.Equal(t, "it is broken", state(samplingv1.ConfigState_CONFIG_STATE_FAILED, "level: 2").GetConfigError())
			require.NoError(t, c.client.SetHealth(&protobufs.ComponentHealth{LastError: "password: hunter2"}))
			awaitAgents(t, v, func(l []*samplingv1.Agent) bool { return l[0].GetHealthError() == "password: hunter2" })
			redacted, err := v.fleet.ListAgents(auth.WithRedaction(t.Context()), &samplingv1.ListAgentsRequest{})
			require.NoError(t, err)
			require.Contains(t, redacted.GetAgents()[0].GetConfigError(), "redacted")
			require.Contains(t, redacted.GetAgents()[0].GetHealthError(), "redacted")
			_, err = v.documents.RollbackDocument(t.Context(), &samplingv1.RollbackDocumentRequest{Name: "agent.collector", Version: 1, Etag: third.GetEtag()})
			require.NoError(t, err)
			state(samplingv1.ConfigState_CONFIG_STATE_APPLIED, "level: 1")
			c.mu.Lock()
			defer c.mu.Unlock()
			require.Equal(t, 4, c.offered, "each version must be offered once")
		})
	}
}

func TestListAgentsMergesAllVoters(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for i, v := range c.voters {
		startCollector(t, v, "ws", byte(i+1))
	}
	update(t, c.voters[0].documents, "agent.all", "", "# agents: *")

	for _, v := range c.voters {
		list := awaitAgents(t, v, func(l []*samplingv1.Agent) bool {
			return len(l) == 3 && l[0].GetConfigState() == samplingv1.ConfigState_CONFIG_STATE_APPLIED &&
				l[1].GetConfigState() == l[0].GetConfigState() && l[2].GetConfigState() == l[0].GetConfigState()
		})
		require.Equal(t, []string{"a", "b", "c"}, []string{list[0].GetNodeId(), list[1].GetNodeId(), list[2].GetNodeId()})
	}
	var seen []string
	for token := ""; ; {
		got, err := c.voters[1].fleet.ListAgents(t.Context(), &samplingv1.ListAgentsRequest{PageSize: 2, PageToken: token})
		require.NoError(t, err)

		for _, a := range got.GetAgents() {
			seen = append(seen, a.GetNodeId())
		}
		if token = got.GetNextPageToken(); token == "" {
			break
		}
	}
	require.Equal(t, []string{"a", "b", "c"}, seen)
	c.voters[2].stop()
	got, err := c.voters[0].fleet.ListAgents(t.Context(), &samplingv1.ListAgentsRequest{})
	require.NoError(t, err)
	require.Equal(t, []string{"c"}, got.GetMissingNodeIds())
	require.Len(t, got.GetAgents(), 2)
}
