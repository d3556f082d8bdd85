package sampling

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/budget"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

// fixture is a Controller with a manual clock.
type desk struct {
	*traffic
	book *book
	at   time.Time
	sent uint64
}

func newDesk(t *testing.T, b *book) *desk {
	d := &desk{book: b, at: time.Unix(1_767_225_600, 0)}
	now := func() time.Time { return d.at }
	deps := testDeps(t.TempDir())
	deps.Now = now
	var err error
	d.traffic, err = newTraffic(b, &strategies{documents: b, now: now}, deps)
	require.NoError(t, err)
	return d
}

// advance simulates the given number of seconds, with one node reporting every ten.
func (d *desk) pass(t *testing.T, seconds int, keys ...*samplingv1.KeyTraffic) {
	t.Helper()
	for range seconds {
		d.at = d.at.Add(time.Second)
		if d.at.Unix()%10 == 0 {
			d.sent++
			part, leads := d.add(d.report(keys...))
			require.True(t, leads)
			require.InDelta(t, 1, part, 0, "a single node gets the entire budget")
		}
		d.turn()
	}
}

// accepts submits r and reports whether the controller is the leader.
func (d *desk) leading(r *samplingv1.ReportTrafficRequest) bool {
	_, leads := d.add(r)
	return leads
}

func (d *desk) report(keys ...*samplingv1.KeyTraffic) *samplingv1.ReportTrafficRequest {
	return &samplingv1.ReportTrafficRequest{
		Node: "n", StartNanos: 1, Sequence: d.sent, Period: durationpb.New(10 * time.Second), Keys: keys, Epoch: d.book.policies().GetEpoch(),
		Roots: []*samplingv1.RootTraffic{{Service: "cart", Operation: "pay", Traces: 100, Adjusted: 100}},
		Trial: []*samplingv1.TrialCount{{Verdict: samplingv1.Verdict_VERDICT_KEEP, Policy: "p", TrialVerdict: samplingv1.Verdict_VERDICT_DROP, Traces: 3, Spans: 9}},
	}
}

func (d *desk) share(policy, key string) float64 {
	return decodeThresholds(d.book.document(document.Thresholds).GetContent()).Lookup(budget.Key{Policy: policy, Key: key}).Probability()
}

func sharing() *samplingv1.PolicySet {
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

func TestNewLeaderResumesFromStoredThresholds(t *testing.T) {
	b := &book{set: sharing()}
	d := newDesk(t, b)
	keys := []*samplingv1.KeyTraffic{{Policy: "p", Key: "a", Traces: 1000}, {Policy: "q", Traces: 1000}, {Policy: "free", Traces: 1e6}}
	d.pass(t, 600, keys...)
	require.InEpsilon(t, .025, d.share("p", "a"), .05)
	require.InEpsilon(t, .075, d.share("q", ""), .05)
	written := b.document(document.Thresholds).GetVersion()
	require.Less(t, written, uint64(20))
	next := newDesk(t, b)
	next.at = d.at
	next.pass(t, 25, keys[0]) // no traffic reported for q yet
	require.InEpsilon(t, .025, next.share("p", "a"), .05)
	require.InEpsilon(t, .075, next.share("q", ""), .05)
}

func TestReportToFollowerUpdatesAllVoters(t *testing.T) {
	c := newCluster(t)
	leader := c.leader(t)
	follower := c.voters[(leader+1)%len(c.voters)]
	set := sharing()
	for _, p := range set.Policies {
		p.Rule = &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}
	}
	setPolicies(t, follower.client, set)
	_, err := follower.client.UpdateTrial(t.Context(), &samplingv1.UpdateTrialRequest{PolicySet: half()})
	require.NoError(t, err)
	report := &samplingv1.ReportTrafficRequest{
		Node: "n", Sequence: 1, Period: durationpb.New(10 * time.Second), Epoch: math.MaxUint64,
		Keys:  []*samplingv1.KeyTraffic{{Policy: "p", Key: "a", Traces: 1000}},
		Trial: []*samplingv1.TrialCount{{Traces: 7}},
	}
	for range 2 { // the duplicate must be ignored
		out, err := follower.client.ReportTraffic(t.Context(), report)
		require.NoError(t, err)
		require.NotZero(t, out.GetEpoch())
	}
	trial, err := follower.client.GetTrial(t.Context(), &samplingv1.GetTrialRequest{})
	require.NoError(t, err)
	require.Equal(t, uint64(7), trial.GetCounts()[0].GetTraces())
	for _, v := range c.voters {
		require.Eventually(t, func() bool {
			got, err := v.client.GetPolicySet(t.Context(), &samplingv1.GetPolicySetRequest{})
			return err == nil && len(got.GetPolicySet().GetThresholds()) == 1 && got.GetPolicySet().GetThresholds()[0].GetThreshold() != "0"
		}, patience, often)
	}
	_, err = follower.client.UpdateTrial(t.Context(), &samplingv1.UpdateTrialRequest{})
	require.NoError(t, err)
	_, err = follower.client.GetTrial(t.Context(), &samplingv1.GetTrialRequest{})
	require.Equal(t, codes.NotFound, status.Code(err))
}

func TestFollowerIgnoresReports(t *testing.T) {
	b := &book{set: sharing()}
	d := newDesk(t, b)
	d.pass(t, 10)
	b.follow = true
	require.False(t, d.leading(d.report()))
	_, leads := d.trialNow()
	require.False(t, leads)
	d.turn()
}

func TestExternalThresholdUpdateIsLoaded(t *testing.T) {
	b := &book{set: sharing()}
	d := newDesk(t, b)
	keys := []*samplingv1.KeyTraffic{{Policy: "p", Key: "a", Traces: 1000}}
	d.pass(t, 300, keys...)
	b.write(t, document.Thresholds, `{"thresholds": [{"policy": "p", "key": "a", "threshold": "0"}], "unknown": 1}`)
	require.Equal(t, 1.0, d.share("p", "a"))
	d.pass(t, 60, keys...)
	require.InEpsilon(t, .1, d.share("p", "a"), .5)
}

func TestTrialCountsSurviveLeaderChange(t *testing.T) {
	set := sharing()
	set.Trial = &samplingv1.PolicySet{Etag: "t1", UpdateTime: timestamppb.New(time.Unix(1, 0))}
	b := &book{set: set}
	d := newDesk(t, b)
	d.pass(t, 70)
	require.True(t, d.leading(d.report()), "duplicate report")
	early := d.report()
	early.Sequence, early.Epoch = 1000, 4
	require.True(t, d.leading(early), "report from the previous trial")
	got, _ := d.trialNow()
	require.Len(t, got.GetCounts(), 1)
	require.Equal(t, 3*d.sent, got.GetCounts()[0].GetTraces())
	require.Equal(t, "t1", got.GetPolicySet().GetEtag())
	next := newDesk(t, b)
	again, _ := next.trialNow()
	require.Greater(t, again.GetCounts()[0].GetTraces(), uint64(0))
	require.LessOrEqual(t, again.GetCounts()[0].GetTraces(), got.GetCounts()[0].GetTraces())
	set = sharing()
	set.Trial = &samplingv1.PolicySet{Etag: "t2"}
	b.set = set
	none, _ := next.trialNow()
	require.Empty(t, none.GetCounts())
	b.set = sharing()
	none, leads := next.trialNow()
	require.True(t, leads)
	require.Nil(t, none)
}

func TestSDKProbabilitiesFollowRootTraffic(t *testing.T) {
	b := &book{set: sharing()}
	b.write(t, settingsName, `{"default_strategy": {"type": "probabilistic", "param": 1}, "adaptive": {"traces_per_second": 1}}`)
	d := newDesk(t, b)
	d.pass(t, 200)
	answer, err := d.strategies.answer("cart")
	require.NoError(t, err)
	require.Equal(t, "pay", answer.Operations.List[0].Name)
	require.InDelta(t, .1, answer.Operations.List[0].Probability.Rate, .05)
}

func TestTrialOutcomeOverflow(t *testing.T) {
	n := trial{counts: map[outcomes]*samplingv1.TrialCount{}}
	for i := range 2 * maxOutcomes {
		n.count(&samplingv1.TrialCount{Policy: fmt.Sprint(i), Traces: 1})
	}
	require.Len(t, n.counts, maxOutcomes+1)
	require.Equal(t, uint64(maxOutcomes), n.counts[outcomes{policy: "*", trialPolicy: "*"}].GetTraces())
}

func TestRejectsInvalidReport(t *testing.T) {
	good := func() *samplingv1.ReportTrafficRequest {
		return &samplingv1.ReportTrafficRequest{Node: "n", Sequence: 1, Period: durationpb.New(time.Second)}
	}
	require.NoError(t, checkReport(good()))
	for want, change := range map[string]func(*samplingv1.ReportTrafficRequest){
		"node: must be 1 to 64 characters, got 0": func(r *samplingv1.ReportTrafficRequest) { r.Node = "" },
		"sequence: must be positive":              func(r *samplingv1.ReportTrafficRequest) { r.Sequence = 0 },
		"period: must be positive, got 0s":        func(r *samplingv1.ReportTrafficRequest) { r.Period = nil },
		"keys: 10001 elements exceed the limit of 10000": func(r *samplingv1.ReportTrafficRequest) {
			r.Keys = make([]*samplingv1.KeyTraffic, maxReported+1)
		},
		"keys[0].spans: must be finite and non-negative, got NaN": func(r *samplingv1.ReportTrafficRequest) {
			r.Keys = []*samplingv1.KeyTraffic{{Spans: math.NaN()}}
		},
		"roots[0].adjusted: must be finite and non-negative, got -1": func(r *samplingv1.ReportTrafficRequest) {
			r.Roots = []*samplingv1.RootTraffic{{Adjusted: -1}}
		},
	} {
		r := good()
		change(r)
		err := checkReport(r)
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.ErrorContains(t, err, want)
	}
}

func FuzzThresholdsRoundTrip(f *testing.F) {
	f.Add(`{"thresholds": [{"policy": "p", "key": "a\u001fb", "threshold": "c"}]}`)
	f.Add(`{"thresholds": [{"threshold": "x"}]}`)
	f.Fuzz(func(t *testing.T, content string) {
		read := decodeThresholds(content)
		if read == nil {
			return
		}
		for k, v := range read {
			require.Less(t, v, threshold.Threshold(1<<56), "%v", k)
		}
		require.Equal(t, read, decodeThresholds(encodeThresholds(read)))
	})
}
