package raftgroup

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/triflow/triflow/services/sampling/internal/decide"
)

// Config holds the settings shared by all replicas of a voter. See sampling.Config for the fields.
type Config struct {
	Node         string
	Voters       map[string]string
	VoterRPC     map[string]string
	Join         []string
	RaftGroups   int
	Retention    time.Duration
	MaxDecisions int
}

// Deps holds the dependencies shared by all replicas of a voter.
type Deps struct {
	Log  *slog.Logger
	Now  func() time.Time
	Host Host
	// OnCommit is called on the leader after each batch of proposals is applied.
	OnCommit func(ctx context.Context, traces int, result decide.Result, elapsed time.Duration)
}

// standalone reports whether no other voter is configured.
func (c Config) standalone() bool { return len(c.names()) == 1 && len(c.Join) == 0 }

// names returns the sorted names of the configured voters, always including this one.
func (c Config) names() []string {
	names := []string{c.Node}
	for name := range c.Voters {
		if name != c.Node {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
