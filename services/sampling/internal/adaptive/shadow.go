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
	// shadowCountsDocument checkpoints the counts, so a leader change loses at most one interval.
	shadowCountsDocument = "shadow.counts"
	checkpointInterval   = time.Minute

	maxOutcomes = 1000 // additional combinations are counted under the policy "*"
)

// shadow compares the verdicts of the shadow and active policy sets. The zero value means no shadow
// evaluation.
type shadow struct {
	set     *samplingv1.PolicySet // shadow policy set, or nil
	epoch   uint64                // first epoch of the shadow evaluation
	counts  map[outcomePair]*samplingv1.ShadowCount
	changed bool
	written time.Time
}

type outcomePair struct {
	verdict, shadowVerdict samplingv1.Verdict
	policy, shadowPolicy   string
}

// refresh resets the counts when the shadow policy set changes, resuming from a matching
// checkpoint.
func (t *shadow) refresh(d Store) {
	now := d.Policies()
	if now.GetShadow().GetEtag() == t.set.GetEtag() {
		return
	}
	*t = shadow{set: now.GetShadow(), epoch: now.GetEpoch(), counts: map[outcomePair]*samplingv1.ShadowCount{}}
	saved := &samplingv1.GetShadowResponse{}
	content := d.Document(shadowCountsDocument).GetContent()
	if content == "" || (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(content), saved) != nil || saved.GetPolicySet().GetEtag() != t.set.GetEtag() {
		return
	}
	t.epoch = saved.GetPolicySet().GetEpoch()
	for _, c := range saved.GetCounts() {
		t.count(c)
	}
	t.changed = false
}

// add counts a report unless it belongs to an earlier shadow evaluation.
func (t *shadow) add(in *samplingv1.ReportTrafficRequest) {
	if t.set == nil || in.GetEpoch() < t.epoch {
		return
	}
	for _, c := range in.GetShadow() {
		t.count(c)
	}
}

func (t *shadow) count(c *samplingv1.ShadowCount) {
	k := outcomePair{c.GetVerdict(), c.GetShadowVerdict(), c.GetPolicy(), c.GetShadowPolicy()}
	if t.counts[k] == nil && len(t.counts) >= maxOutcomes {
		k.policy, k.shadowPolicy = "*", "*"
	}
	sum := t.counts[k]
	if sum == nil {
		sum = &samplingv1.ShadowCount{
			Verdict: k.verdict, Policy: k.policy, ShadowVerdict: k.shadowVerdict, ShadowPolicy: k.shadowPolicy, ExampleTraceId: c.GetExampleTraceId(),
		}
		t.counts[k] = sum
	}
	sum.Traces += c.GetTraces()
	sum.Spans += c.GetSpans()
	t.changed = true
}

// response returns the counts, or nil if there is no shadow evaluation.
func (t *shadow) response() *samplingv1.GetShadowResponse {
	if t.set == nil {
		return nil
	}
	out := &samplingv1.GetShadowResponse{PolicySet: proto.CloneOf(t.set), StartTime: t.set.GetUpdateTime()}
	for _, c := range slices.SortedFunc(maps.Values(t.counts), func(a, b *samplingv1.ShadowCount) int {
		return cmp.Or(cmp.Compare(b.GetTraces(), a.GetTraces()), cmp.Compare(a.GetPolicy(), b.GetPolicy()), cmp.Compare(a.GetShadowPolicy(), b.GetShadowPolicy()),
			cmp.Compare(a.GetVerdict(), b.GetVerdict()), cmp.Compare(a.GetShadowVerdict(), b.GetShadowVerdict()))
	}) {
		out.Counts = append(out.Counts, proto.CloneOf(c))
	}
	return out
}

// checkpoint returns the encoded counts if a checkpoint is due, and "" otherwise.
func (t *shadow) checkpoint(now time.Time) string {
	if !t.changed || now.Sub(t.written) < checkpointInterval {
		return ""
	}
	t.changed, t.written = false, now
	out := t.response()
	out.PolicySet = &samplingv1.PolicySet{Etag: t.set.GetEtag(), Epoch: t.epoch}
	return protojson.Format(out)
}
