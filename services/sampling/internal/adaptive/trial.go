package adaptive

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	// trialCountsDocument checkpoints the counts, so a leader change loses at most one interval.
	trialCountsDocument = "trial.counts"
	checkpointInterval  = time.Minute

	maxOutcomes = 1000 // additional combinations are counted under the policy "*"
)

// trial compares the verdicts of the shadow and active policy sets. The zero value means no trial.
type trial struct {
	set     *samplingv1.PolicySet // shadow policy set, or nil
	epoch   uint64                // first epoch of the trial
	counts  map[outcomePair]*samplingv1.TrialCount
	changed bool
	written time.Time
}

type outcomePair struct {
	verdict, trialVerdict samplingv1.Verdict
	policy, trialPolicy   string
}

// refresh resets the counts when the shadow policy set changes, resuming from a matching
// checkpoint.
func (t *trial) refresh(d Store) {
	now := d.Policies()
	if now.GetTrial().GetEtag() == t.set.GetEtag() {
		return
	}
	*t = trial{set: now.GetTrial(), epoch: now.GetEpoch(), counts: map[outcomePair]*samplingv1.TrialCount{}}
	saved := &samplingv1.GetTrialResponse{}
	content := d.Document(trialCountsDocument).GetContent()
	if content == "" || (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(content), saved) != nil || saved.GetPolicySet().GetEtag() != t.set.GetEtag() {
		return
	}
	t.epoch = saved.GetPolicySet().GetEpoch()
	for _, c := range saved.GetCounts() {
		t.count(c)
	}
	t.changed = false
}

// add counts a report unless it belongs to an earlier trial.
func (t *trial) add(in *samplingv1.ReportTrafficRequest) {
	if t.set == nil || in.GetEpoch() < t.epoch {
		return
	}
	for _, c := range in.GetTrial() {
		t.count(c)
	}
}

func (t *trial) count(c *samplingv1.TrialCount) {
	k := outcomePair{c.GetVerdict(), c.GetTrialVerdict(), c.GetPolicy(), c.GetTrialPolicy()}
	if t.counts[k] == nil && len(t.counts) >= maxOutcomes {
		k.policy, k.trialPolicy = "*", "*"
	}
	sum := t.counts[k]
	if sum == nil {
		sum = &samplingv1.TrialCount{
			Verdict: k.verdict, Policy: k.policy, TrialVerdict: k.trialVerdict, TrialPolicy: k.trialPolicy, ExampleTraceId: c.GetExampleTraceId(),
		}
		t.counts[k] = sum
	}
	sum.Traces += c.GetTraces()
	sum.Spans += c.GetSpans()
	t.changed = true
}

// response returns the counts, or nil if there is no trial.
func (t *trial) response() *samplingv1.GetTrialResponse {
	if t.set == nil {
		return nil
	}
	out := &samplingv1.GetTrialResponse{PolicySet: proto.CloneOf(t.set), StartTime: t.set.GetUpdateTime()}
	for _, c := range slices.SortedFunc(maps.Values(t.counts), func(a, b *samplingv1.TrialCount) int {
		return cmp.Or(cmp.Compare(b.GetTraces(), a.GetTraces()), cmp.Compare(a.GetPolicy(), b.GetPolicy()), cmp.Compare(a.GetTrialPolicy(), b.GetTrialPolicy()),
			cmp.Compare(a.GetVerdict(), b.GetVerdict()), cmp.Compare(a.GetTrialVerdict(), b.GetTrialVerdict()))
	}) {
		out.Counts = append(out.Counts, proto.CloneOf(c))
	}
	return out
}

// checkpoint returns the encoded counts if a checkpoint is due, and "" otherwise.
func (t *trial) checkpoint(now time.Time) string {
	if !t.changed || now.Sub(t.written) < checkpointInterval {
		return ""
	}
	t.changed, t.written = false, now
	out := t.response()
	out.PolicySet = &samplingv1.PolicySet{Etag: t.set.GetEtag(), Epoch: t.epoch}
	return protojson.Format(out)
}
