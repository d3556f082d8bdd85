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
		Raft: "no-port", RemoteGRPC: "5779", RemoteHTTP: "localhost", MaxDecisions: 0, RaftGroups: 3,
		Voters:   map[string]string{"a": "a:0", "b": "b"},
		Join:     []string{"c"},
		VoterRPC: map[string]string{"a": "a", "x": "x:1"},
	}.Validate()
	require.Error(t, err)
	require.Equal(t, []string{
		`sampling.node must be 1 to 64 characters, got 0`,
		`sampling.raft must be host:port, got "no-port"`,
		`sampling.remote-grpc must be host:port or empty, got "5779"`,
		`sampling.remote-http must be host:port or empty, got "localhost"`,
		`sampling.max-decisions must be between 1 and 1073741824, got 0`,
		`sampling.retention must be between 1s and 3650d, got 0s`,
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
	cfg := defaults()
	cfg.Raft = startSingle(t, t.TempDir(), nil).member(cfg.Node).Raft
	_, err := New(cfg, testDeps(t.TempDir()))
	require.ErrorContains(t, err, "sampling.raft: ")
}
