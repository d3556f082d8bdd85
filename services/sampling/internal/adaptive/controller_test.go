package adaptive

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/sampling/budget"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/remote"
)

// fixture is a Controller with a manual clock.
type fixture struct {
	*Controller
	store *fakeStore
	clock time.Time
	sent  uint64
}

func newFixture(t *testing.T, b *fakeStore) *fixture {
	d := &fixture{store: b, clock: time.Unix(1_767_225_600, 0)}
	now := func() time.Time { return d.clock }
	d.Controller = newController(b, slog.New(slog.DiscardHandler), now)
	return d
}

// advance simulates the given number of seconds, with one node reporting every ten.
func (f *fixture) advance(t *testing.T, seconds int, keys ...*samplingv1.KeyTraffic) {
	t.Helper()

	for range seconds {
		f.clock = f.clock.Add(time.Second)
		if f.clock.Unix()%10 == 0 {
			f.sent++
			part, isLeader := f.Report(f.report(keys...))
			require.True(t, isLeader)
			require.InDelta(t, 1, part, 0, "a single node gets the entire budget")
		}
		f.step()
	}
}

// accepts submits r and reports whether the controller is the leader.
func (f *fixture) accepts(r *samplingv1.ReportTrafficRequest) bool {
	_, isLeader := f.Report(r)
	return isLeader
}

func (f *fixture) report(keys ...*samplingv1.KeyTraffic) *samplingv1.ReportTrafficRequest {
	return &samplingv1.ReportTrafficRequest{
		Node: "n", StartNanos: 1, Sequence: f.sent, Period: durationpb.New(10 * time.Second), Keys: keys, Epoch: f.store.Policies().GetEpoch(),
		Roots:  []*samplingv1.RootTraffic{{Service: "cart", Operation: "pay", Traces: 100, Adjusted: 100}},
		Shadow: []*samplingv1.ShadowCount{{Verdict: samplingv1.Verdict_VERDICT_KEEP, Policy: "p", ShadowVerdict: samplingv1.Verdict_VERDICT_DROP, Traces: 3, Spans: 9}},
	}
}

func (f *fixture) probability(policy, key string) float64 {
	return budget.DecodeThresholds(f.store.Document(document.Thresholds).GetContent()).Lookup(budget.Key{Policy: policy, Key: key}).Probability()
}

func TestNewLeaderResumesFromStoredThresholds(t *testing.T) {
	b := &fakeStore{set: budgetPolicySet()}
	d := newFixture(t, b)
	keys := []*samplingv1.KeyTraffic{{Policy: "p", Key: "a", Traces: 1000}, {Policy: "q", Traces: 1000}, {Policy: "free", Traces: 1e6}}
	d.advance(t, 600, keys...)
	require.InEpsilon(t, .025, d.probability("p", "a"), .05)
	require.InEpsilon(t, .075, d.probability("q", ""), .05)

	written := b.Document(document.Thresholds).GetVersion()
	require.Less(t, written, uint64(20))
	next := newFixture(t, b)
	next.clock = d.clock
	next.advance(t, 25, keys[0]) // no traffic reported for q yet
	require.InEpsilon(t, .025, next.probability("p", "a"), .05)
	require.InEpsilon(t, .075, next.probability("q", ""), .05)
}

func TestFollowerIgnoresReports(t *testing.T) {
	b := &fakeStore{set: budgetPolicySet()}
	d := newFixture(t, b)
	d.advance(t, 10)

	b.follower = true
	require.False(t, d.accepts(d.report()))
	_, isLeader := d.Shadow()
	require.False(t, isLeader)
	d.step()
}

func TestExternalThresholdUpdateIsLoaded(t *testing.T) {
	b := &fakeStore{set: budgetPolicySet()}
	d := newFixture(t, b)
	keys := []*samplingv1.KeyTraffic{{Policy: "p", Key: "a", Traces: 1000}}
	d.advance(t, 300, keys...)
	b.write(t, document.Thresholds, `{"thresholds": [{"policy": "p", "key": "a", "threshold": "0"}], "unknown": 1}`)
	require.Equal(t, 1.0, d.probability("p", "a"))
	d.advance(t, 60, keys...)
	require.InEpsilon(t, .1, d.probability("p", "a"), .5)
}

func TestShadowCountsSurviveLeaderChange(t *testing.T) {
	set := budgetPolicySet()
	set.Shadow = &samplingv1.PolicySet{Etag: "t1", UpdateTime: timestamppb.New(time.Unix(1, 0))}
	b := &fakeStore{set: set}
	d := newFixture(t, b)
	d.advance(t, 70)
	require.True(t, d.accepts(d.report()), "duplicate report")
	early := d.report()
	early.Sequence, early.Epoch = 1000, 4
	require.True(t, d.accepts(early), "report from the previous shadow policy set")
	got, _ := d.Shadow()
	require.Len(t, got.GetCounts(), 1)
	require.Equal(t, 3*d.sent, got.GetCounts()[0].GetTraces())
	require.Equal(t, "t1", got.GetPolicySet().GetEtag())
	next := newFixture(t, b)
	again, _ := next.Shadow()
	require.Greater(t, again.GetCounts()[0].GetTraces(), uint64(0))
	require.LessOrEqual(t, again.GetCounts()[0].GetTraces(), got.GetCounts()[0].GetTraces())

	set = budgetPolicySet()
	set.Shadow = &samplingv1.PolicySet{Etag: "t2"}
	b.set = set
	none, _ := next.Shadow()
	require.Empty(t, none.GetCounts())

	b.set = budgetPolicySet()
	none, isLeader := next.Shadow()
	require.True(t, isLeader)
	require.Nil(t, none)
}

func TestSDKProbabilitiesFollowRootTraffic(t *testing.T) {
	b := &fakeStore{set: budgetPolicySet()}
	b.write(t, remote.SettingsDocument, `{"default_strategy": {"type": "probabilistic", "param": 1}, "adaptive": {"traces_per_second": 1}}`)
	d := newFixture(t, b)
	d.advance(t, 200)
	response, err := d.strategies.For("cart")
	require.NoError(t, err)
	require.Equal(t, "pay", response.OperationSampling.PerOperationStrategies[0].Operation)
	require.InDelta(t, .1, response.OperationSampling.PerOperationStrategies[0].ProbabilisticSampling.SamplingRate, .05)
}

func TestShadowOutcomeOverflow(t *testing.T) {
	n := shadow{counts: map[outcomePair]*samplingv1.ShadowCount{}}
	for i := range 2 * maxOutcomes {
		n.count(&samplingv1.ShadowCount{Policy: fmt.Sprint(i), Traces: 1})
	}
	require.Len(t, n.counts, maxOutcomes+1)
	require.Equal(t, uint64(maxOutcomes), n.counts[outcomePair{policy: "*", shadowPolicy: "*"}].GetTraces())
}

func budgetPolicySet() *samplingv1.PolicySet {
	return &samplingv1.PolicySet{
		Epoch:   5,
		Budgets: []*samplingv1.Budget{{Name: "all", Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: 10}}},
		Policies: []*samplingv1.Policy{
			{Name: "p", Share: &samplingv1.Policy_Budget{Budget: "all"}},
			{Name: "free", Share: &samplingv1.Policy_Ratio{Ratio: .1}},
			{Name: "q", Share: &samplingv1.Policy_Budget{Budget: "all"}, Weight: 3},
		},
	}
}

// fakeStore holds documents in memory.
type fakeStore struct {
	mu        sync.Mutex // guards the fields below
	follower  bool
	set       *samplingv1.PolicySet
	documents map[string]*samplingv1.Document
}

func (s *fakeStore) Configured() bool { return true }

func (s *fakeStore) IsLeader() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.follower
}

func (s *fakeStore) Policies() *samplingv1.PolicySet {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.set
}

func (s *fakeStore) Document(name string) *samplingv1.Document {
	s.mu.Lock()
	defer s.mu.Unlock()
	if name == document.Policies && s.documents[name] == nil {
		return &samplingv1.Document{Name: name}
	}
	return s.documents[name]
}

func (s *fakeStore) PutDocument(name, etag, content string) (*samplingv1.Document, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.follower {
		return nil, errors.New("not the leader")
	}
	if s.documents[name].GetEtag() != etag {
		return nil, document.ErrStale
	}

	next := s.documents[name].GetVersion() + 1
	if s.documents == nil {
		s.documents = map[string]*samplingv1.Document{}
	}

	s.documents[name] = &samplingv1.Document{Name: name, Content: content, Version: next, Etag: strconv.FormatUint(next, 10)}
	return s.documents[name], nil
}

// write replaces a document.
func (s *fakeStore) write(t testing.TB, name, content string) {
	t.Helper()

	_, err := s.PutDocument(name, s.Document(name).GetEtag(), content)
	require.NoError(t, err)
}
