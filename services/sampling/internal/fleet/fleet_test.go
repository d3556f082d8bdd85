package fleet_test

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/open-telemetry/opamp-go/protobufs"
	"github.com/stretchr/testify/require"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/fleet"
)

const (
	accepts = protobufs.AgentCapabilities_AgentCapabilities_AcceptsRemoteConfig
	reports = accepts | protobufs.AgentCapabilities_AgentCapabilities_ReportsRemoteConfig
	full    = uint64(protobufs.ServerToAgentFlags_ServerToAgentFlags_ReportFullState)
)

func uid(n int) []byte {
	id := make([]byte, 16)
	binary.BigEndian.PutUint64(id, uint64(n))
	return id
}

func value(s string) *protobufs.AnyValue {
	return &protobufs.AnyValue{Value: &protobufs.AnyValue_StringValue{StringValue: s}}
}

// hello returns an agent's first message.
func hello(n int, capabilities protobufs.AgentCapabilities) *protobufs.AgentToServer {
	return &protobufs.AgentToServer{
		InstanceUid: uid(n), SequenceNum: 1, Capabilities: uint64(capabilities),
		AgentDescription: &protobufs.AgentDescription{
			IdentifyingAttributes: []*protobufs.KeyValue{{Key: "service.name", Value: value("collector")}},
			NonIdentifyingAttributes: []*protobufs.KeyValue{
				{Key: "env", Value: value("prod")}, {Key: "cores", Value: &protobufs.AnyValue{Value: &protobufs.AnyValue_IntValue{IntValue: 4}}},
			},
		},
	}
}

func next(n int, sequence uint64) *protobufs.AgentToServer {
	return &protobufs.AgentToServer{InstanceUid: uid(n), SequenceNum: sequence}
}

func documents(contents map[string]string) (all []*samplingv1.Document) {
	for name, content := range contents {
		all = append(all, &samplingv1.Document{Name: fleet.Prefix + name, Content: content})
	}
	return all
}

func TestDocumentSelectors(t *testing.T) {
	for content, matches := range map[string]bool{
		"a: 1":                                       false, // without a selector, the name must match service.name
		"# agents: *\na: 1":                          true,
		"# agents: service.name=collector":           true,
		"# agents: env = prod, cores=4\r\na: 1":      true,
		"# agents: env=prod, service.name=api\na: 1": false,
		"# agents: zone=":                            false,
		"a: 1\n# agents: *":                          false,
	} {
		f := fleet.New()
		f.SetDocuments(documents(map[string]string{"other": content, "collector": `{"b": 2}`}))
		_, response := f.Receive(hello(1, reports), fleet.Unrestricted(), true, time.Unix(1, 0))
		files := response.GetRemoteConfig().GetConfig().GetConfigMap()
		require.Equal(t, "application/json", files["collector"].GetContentType())
		if !matches {
			require.Len(t, files, 1, content)
			continue
		}
		require.Equal(t, content, string(files["other"].GetBody()), "content must be unmodified")
		require.Equal(t, "text/yaml", files["other"].GetContentType())
	}
	require.EqualError(t, fleet.Validate("agent.x", "# agents: env\n"), `invalid selector "env" in line 1, expected # agents: KEY=VALUE, KEY=VALUE or # agents: *`)
	require.Error(t, fleet.Validate("agent.", ""))
	require.NoError(t, fleet.Validate("agent.x", "# about agents\n"))
}

func TestOfferRepeatsUntilStatusIsReported(t *testing.T) {
	now := time.Unix(1000, 0)
	f := fleet.New()
	f.SetDocuments(documents(map[string]string{"collector": "one"}))
	_, response := f.Receive(hello(1, reports), fleet.Unrestricted(), false, now)
	hash := response.GetRemoteConfig().GetConfigHash()
	require.NotEmpty(t, hash)

	_, response = f.Receive(next(1, 2), fleet.Unrestricted(), false, now.Add(29*time.Second))
	require.Nil(t, response.GetRemoteConfig())
	_, response = f.Receive(next(1, 3), fleet.Unrestricted(), false, now.Add(30*time.Second))
	require.Equal(t, hash, response.GetRemoteConfig().GetConfigHash(), "the first offer may have been lost")

	rejection := next(1, 4)
	rejection.RemoteConfigStatus = &protobufs.RemoteConfigStatus{
		LastRemoteConfigHash: hash, Status: protobufs.RemoteConfigStatuses_RemoteConfigStatuses_FAILED, ErrorMessage: "no exporter",
	}
	for n := range 10 {
		rejection.SequenceNum = uint64(4 + n)
		_, response = f.Receive(rejection, fleet.Unrestricted(), false, now.Add(time.Hour*time.Duration(n)))
		require.Nil(t, response.GetRemoteConfig())
		require.Zero(t, response.GetFlags())
	}

	a := f.List("", 1, now)[0]
	require.Equal(t, samplingv1.ConfigState_CONFIG_STATE_FAILED, a.GetConfigState())
	require.Equal(t, "no exporter", a.GetConfigError())

	f.SetDocuments(documents(map[string]string{"collector": "two"}))
	require.NotNil(t, f.Offer(fleet.ID(uid(1)), now))
	require.Nil(t, f.Offer(fleet.ID(uid(1)), now))
	f.SetDocuments(documents(map[string]string{"collector": "one"}))
	require.Nil(t, f.Offer(fleet.ID(uid(1)), now), "the agent already rejected this configuration")
	f.SetDocuments(nil)
	require.Nil(t, f.Offer(fleet.ID(uid(1)), now))
}

func TestOffersRespectCapabilities(t *testing.T) {
	f := fleet.New()
	f.SetDocuments(documents(map[string]string{"collector": "one"}))
	_, quiet := f.Receive(hello(1, accepts), fleet.Unrestricted(), false, time.Unix(1, 0))
	require.NotNil(t, quiet.GetRemoteConfig())
	_, quiet = f.Receive(next(1, 2), fleet.Unrestricted(), false, time.Unix(10_000, 0))
	require.Nil(t, quiet.GetRemoteConfig())

	_, other := f.Receive(hello(2, protobufs.AgentCapabilities_AgentCapabilities_ReportsStatus), fleet.Unrestricted(), false, time.Unix(1, 0))
	require.Nil(t, other.GetRemoteConfig())
	require.Equal(t, samplingv1.ConfigState_CONFIG_STATE_UNSPECIFIED, f.List("", 2, time.Unix(1, 0))[1].GetConfigState())
}

func TestFullStateRequestedAfterGap(t *testing.T) {
	f := fleet.New()
	for _, c := range []struct {
		message *protobufs.AgentToServer
		want    uint64
	}{
		{next(1, 7), full}, {next(1, 8), 0}, {next(1, 10), full}, {hello(2, reports), 0}, {next(2, 2), 0}, {next(2, 2), full}, {next(2, 3), 0},
	} {
		_, response := f.Receive(c.message, fleet.Unrestricted(), true, time.Unix(1, 0))
		require.Equal(t, c.want, response.GetFlags(), "%v", c.message)
	}

	_, response := f.Receive(&protobufs.AgentToServer{InstanceUid: []byte("short")}, fleet.Unrestricted(), true, time.Unix(1, 0))
	require.Equal(t, protobufs.ServerErrorResponseType_ServerErrorResponseType_BadRequest, response.GetErrorResponse().GetType())
	require.Equal(t, "instance_uid must be 16 bytes, got 5", response.GetErrorResponse().GetErrorMessage())
}

func TestDisconnectedAgentIsEvicted(t *testing.T) {
	const limit = 10_000
	f, now := fleet.New(), time.Unix(1000, 0)
	for n := range limit {
		_, response := f.Receive(hello(n, reports), fleet.Unrestricted(), true, now)
		require.Nil(t, response.GetErrorResponse())
	}

	_, response := f.Receive(hello(limit, reports), fleet.Unrestricted(), true, now.Add(time.Hour))
	require.Equal(t, protobufs.ServerErrorResponseType_ServerErrorResponseType_Unavailable, response.GetErrorResponse().GetType())
	require.Equal(t, uint64(30*time.Second), response.GetErrorResponse().GetRetryInfo().GetRetryAfterNanoseconds())
	f.Disconnect(fleet.ID(uid(3)))
	require.False(t, f.List(fmt.Sprintf("%x", uid(2)), 1, now)[0].GetConnected())
	_, response = f.Receive(hello(limit, reports), fleet.Unrestricted(), true, now)
	require.Nil(t, response.GetErrorResponse())

	list := f.List(fmt.Sprintf("%x", uid(2)), limit, now)
	require.Len(t, list, limit-3)
	require.Equal(t, fmt.Sprintf("%x", uid(4)), list[0].GetInstanceId())
}

func TestCredentialLimitsDocuments(t *testing.T) {
	f, now := fleet.New(), time.Unix(1, 0)
	f.SetDocuments(documents(map[string]string{"collector": "key: secret", "sdk-all": "# agents: *"}))

	sdk, collector := fleet.Credential{Name: "sdk", Documents: []string{"agent.sdk-*"}}, fleet.Credential{Name: "collector", Documents: []string{"agent.*"}}
	receive := func(n int, c fleet.Credential, now time.Time) *protobufs.ServerToAgent {
		_, response := f.Receive(hello(n, reports), c, false, now)
		return response
	}
	files := func(m *protobufs.ServerToAgent) []string {
		return slices.Sorted(maps.Keys(m.GetRemoteConfig().GetConfig().GetConfigMap()))
	}
	require.Equal(t, []string{"sdk-all"}, files(receive(1, sdk, now)), "the claimed service.name is not enough")
	require.Equal(t, []string{"collector", "sdk-all"}, files(receive(2, collector, now)))
	require.Empty(t, files(receive(3, fleet.Credential{Name: "other"}, now)))
	listed := f.List("", 1, now)[0]
	require.Equal(t, "sdk", listed.GetCredential())
	require.Equal(t, []string{"agent.collector"}, listed.GetDeniedDocuments())

	response := receive(2, sdk, now)
	require.Contains(t, response.GetErrorResponse().GetErrorMessage(), "another credential")
	require.Empty(t, files(response))
	require.Equal(t, []string{"sdk-all"}, files(receive(2, sdk, now.Add(time.Hour))), "a reused instance UID inherits no documents")
}
