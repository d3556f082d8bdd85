package sampling

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/config/settings"
)

func TestTheDefaultsAreValid(t *testing.T) {
	require.NoError(t, settings.Defaults[Config]().Validate())
}

func TestABadConfigurationNamesEveryFault(t *testing.T) {
	err := Config{
		Raft: "here", RemoteGRPC: "5779", RemoteHTTP: "there", MaxDecisions: 0, Logs: 3,
		Voters:   map[string]string{"a": "a:0", "b": "b"},
		Join:     []string{"c"},
		VoterRPC: map[string]string{"a": "a", "x": "x:1"},
	}.Validate()
	require.Error(t, err)
	require.Equal(t, []string{
		`sampling.node: 0 characters, want 1 to 64`,
		`sampling.raft: "here", want host:port`,
		`sampling.remote_grpc: "5779", want host:port or nothing`,
		`sampling.remote_http: "there", want host:port or nothing`,
		`sampling.max_decisions: 0, want 1 to 1073741824`,
		`sampling.retention: 0s, want 1s to 87600h0m0s`,
		`sampling.logs: 3, want 1, 2, 4, 8 or 16`,
		`sampling.voters: "" is not among them, want this node too`,
		`sampling.voters[a]: "a:0", want host:port`,
		`sampling.voters[b]: "b", want host:port`,
		`sampling.join[0]: "c", want host:port`,
		`sampling.voter_rpc[a]: "a", want host:port`,
		`sampling.voter_rpc[x]: no such voter, want names of voters only`,
	}, strings.Split(err.Error(), "\n"))
}

func TestABusyPortIsToldWhenTheVoterIsMade(t *testing.T) {
	c := newCluster(t)
	_, err := New(c.configs[0], testDeps(t.TempDir()))
	require.ErrorContains(t, err, "sampling.raft: ")
}
