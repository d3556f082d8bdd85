package sampling

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/config/settings"
)

func TestDefaultConfigIsValid(t *testing.T) {
	require.NoError(t, settings.Defaults[Config]().Validate())
}

func TestValidateListsAllErrors(t *testing.T) {
	err := Config{
		Raft: "here", RemoteGRPC: "5779", RemoteHTTP: "there", MaxDecisions: 0, RaftGroups: 3,
		Voters:   map[string]string{"a": "a:0", "b": "b"},
		Join:     []string{"c"},
		VoterRPC: map[string]string{"a": "a", "x": "x:1"},
	}.Validate()
	require.Error(t, err)
	require.Equal(t, []string{
		`sampling.node must be 1 to 64 characters, got 0`,
		`sampling.raft must be host:port, got "here"`,
		`sampling.remote-grpc must be host:port or empty, got "5779"`,
		`sampling.remote-http must be host:port or empty, got "there"`,
		`sampling.max-decisions must be between 1 and 1073741824, got 0`,
		`sampling.retention must be between 1s and 87600h0m0s, got 0s`,
		`sampling.raft-groups must be 1, 2, 4, 8 or 16, got 3`,
		`sampling.voters must include this node ("")`,
		`sampling.voters[a] must be host:port, got "a:0"`,
		`sampling.voters[b] must be host:port, got "b"`,
		`sampling.join[0] must be host:port, got "c"`,
		`sampling.voter-rpc[a] must be host:port, got "a"`,
		`sampling.voter-rpc[x] must name a configured voter`,
	}, strings.Split(err.Error(), "\n"))
}

func TestNewReportsRaftPortInUse(t *testing.T) {
	c := newCluster(t)
	_, err := New(c.configs[0], testDeps(t.TempDir()))
	require.ErrorContains(t, err, "sampling.raft: ")
}
