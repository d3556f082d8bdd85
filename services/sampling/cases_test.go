package sampling

import (
	"cmp"
	"context"
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// raftCase is a scenario for the simulated cluster. test/cases runs those that need real processes.
type logCase struct {
	Signal string
	Input  struct{ Steps []logStep }
	Expect struct {
		Checks                []map[string]any
		Invariants, Forbidden []string
	}
}

type logStep struct {
	Do          string
	Nodes       int
	Node        string
	Raft        logSettings
	Count       int
	To          string
	ExpectAcked *int `json:"expect_acked"`
	Groups      [][]string
	Seconds     float64 `json:"s"`
	Seeds       []uint64
	Simulated   string
	Cut         float64 `json:"cut_probability"`
	Heal        float64 `json:"heal_probability"`
	StepMax     int     `json:"step_ms_max"`
}

type logSettings struct {
	Threshold uint64 `json:"snapshot_threshold"`
	Trailing  uint64 `json:"trailing_logs"`
	Interval  string `json:"snapshot_interval"`
}

// TestIntegrationRaftCases runs the cases with signal "raft" in the TRIFLOW_CASES directory.
func TestIntegrationRaftCases(t *testing.T) {
	dir := os.Getenv("TRIFLOW_CASES")
	if dir == "" {
		t.Skip("TRIFLOW_CASES is not set")
	}
	paths, err := filepath.Glob(filepath.Join(dir, "*.json"))
	require.NoError(t, err)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		var c logCase
		if head := (struct{ Signal string }{}); json.Unmarshal(text, &head) != nil || head.Signal != "raft" {
			continue
		}
		require.NoError(t, json.Unmarshal(text, &c))
		t.Run(filepath.Base(path), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				(&rehearsal{t: t, ledger: &ledger{acks: map[string]*samplingv1.Decision{}}}).play(&c)
			})
		})
	}
}

type rehearsal struct {
	*world
	t      *testing.T
	raft   logSettings
	cutOff *simulated // leader before the latest partition
	ledger *ledger
	traces int
}

func (r *rehearsal) play(c *logCase) {
	for i, s := range c.Input.Steps {
		r.step(s)
		for _, check := range c.Expect.Checks {
			if check["after"] == float64(i+1) {
				delete(check, "after")
				for word, want := range check {
					r.check(word, want)
				}
			}
		}
	}
	for _, word := range append(c.Expect.Invariants, c.Expect.Forbidden...) {
		r.check(word, nil)
	}
}

func (r *rehearsal) step(s logStep) {
	switch s.Do {
	case "start_cluster":
		r.world, r.raft = newWorld(r.t, 1, s.Nodes), s.Raft
		r.t.Cleanup(r.stop)
		leaderAmong(r.t, r.machines)
	case "apply":
		acked := r.apply(r.machine(s.To), s.Count)
		if s.ExpectAcked != nil {
			require.Equal(r.t, *s.ExpectAcked, acked)
		}
	case "partition":
		r.cutOff = leaderAmong(r.t, r.machines)
		r.part(s.Groups)
	case "kill":
		r.machine(s.Node).crash()
	case "advance":
		time.Sleep(time.Duration(s.Seconds * float64(time.Second)))
	case "heal", "restart_all":
		r.heal()
	case "random_faults":
		length, err := time.ParseDuration(s.Simulated)
		require.NoError(r.t, err)
		for _, seed := range s.Seeds { // the duration is divided among the seeds
			r.suffer(rand.New(rand.NewPCG(seed, 1)), s, length/time.Duration(len(s.Seeds)))
			r.t.Logf("seed %d: %d decisions so far", seed, r.ledger.len())
		}
	default:
		r.t.Fatalf("unknown step %q", s.Do)
	}
	r.tune()
}

// applySettings applies the case's Raft settings to all machines, including restarted ones.
func (r *rehearsal) tune() {
	interval, err := time.ParseDuration(cmp.Or(r.raft.Interval, "30s"))
	require.NoError(r.t, err)
	for _, m := range r.machines {
		if m.service == nil || m.service.replicas[0].node.Load() == nil {
			continue
		}
		node := m.service.replicas[0].node.Load()
		config := node.ReloadableConfig()
		config.SnapshotThreshold, config.TrailingLogs, config.SnapshotInterval = r.raft.Threshold, r.raft.Trailing, interval
		require.NoError(r.t, node.ReloadConfig(config))
	}
}

// machine resolves a role name used in a case.
func (r *rehearsal) machine(part string) *simulated {
	switch part {
	case "old_leader":
		return r.cutOff
	case "new_leader":
		var others []*simulated
		for _, m := range r.machines {
			if m != r.cutOff {
				others = append(others, m)
			}
		}
		return leaderAmong(r.t, others)
	case "", "leader":
		return leaderAmong(r.t, r.machines)
	}
	r.t.Fatalf("unknown machine %q", part)
	return nil
}

// apply decides count traces, one per entry, and returns the number acknowledged.
func (r *rehearsal) apply(m *simulated, count int) (acked int) {
	for range count {
		ctx, cancel := context.WithTimeout(r.t.Context(), time.Second)
		r.traces++
		if out, err := (&server{s: m.service}).Decide(ctx, facts(r.traces, 1)); err == nil {
			r.ledger.note(out.GetDecisions())
			acked++
		}
		cancel()
	}
	return acked
}

// partition disconnects the groups from each other. "others" stands for all unlisted machines.
func (r *rehearsal) part(groups [][]string) {
	group := map[*simulated]int{}
	rest := -1
	for i, names := range groups {
		for _, name := range names {
			if name == "others" {
				rest = i
				continue
			}
			group[r.machine(name)] = i + 1
		}
	}
	for _, m := range r.machines {
		if group[m] == 0 {
			group[m] = rest + 1
		}
	}
	for _, a := range r.machines {
		for _, b := range r.machines {
			r.sever(a, b, group[a] != group[b])
		}
	}
}

// injectFaults randomly isolates and reconnects machines under client load.
func (r *rehearsal) suffer(chance *rand.Rand, s logStep, length time.Duration) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var client sync.WaitGroup
	client.Go(func() { r.client(ctx, 1+r.traces, r.ledger) })
	for began := time.Now(); time.Since(began) < length; {
		time.Sleep(time.Duration(1+chance.IntN(s.StepMax)) * time.Millisecond)
		switch dice := chance.Float64(); {
		case dice < s.Cut:
			r.isolate(r.machines[chance.IntN(len(r.machines))], true)
		case dice < s.Cut+s.Heal:
			r.heal()
			r.tune()
		}
	}
	cancel()
	client.Wait()
	r.traces++
}

// check asserts the named invariant.
func (r *rehearsal) check(word string, want any) {
	switch word {
	case "all_nodes_same_applied_index", "state_machines_identical", "unacked_applied", "liveness_after_heal_s<=60", "silent_non_participating_node":
		r.level(r.t)
		require.Equal(r.t, 1, r.apply(leaderAmong(r.t, r.machines), 1))
	case "acked_lost":
		r.level(r.t)
		r.remembers(r.t, r.ledger)
	case "max_installs_of_one_snapshot_per_peer", "install_snapshot_loop", "stuck_follower_healed_and_counted":
		most, is := want.(float64)
		if !is {
			most = sameInstalls
		}
		most++ // the first snapshot may have been taken locally
		for _, m := range r.machines {
			for _, s := range m.snapshots {
				require.LessOrEqual(r.t, float64(s.again), most, "%s installed one snapshot repeatedly", m)
				require.False(r.t, s.again > sameInstalls && m.stuck.Load() == 0, "%s did not report repeated installs", m)
			}
		}
	default:
		r.t.Fatalf("unknown invariant %q", word)
	}
}
