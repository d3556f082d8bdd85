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
	// ShadowCountsDocument checkpoints the counts, so a leader change loses at most one interval.
	ShadowCountsDocument = "shadow.counts"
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
func (s *shadow) refresh(d Store) {
	now := d.Policies()
	if now.GetShadow().GetEtag() == s.set.GetEtag() {
		return
	}

	*s = shadow{set: now.GetShadow(), epoch: now.GetEpoch(), counts: map[outcomePair]*samplingv1.ShadowCount{}}
	saved := &samplingv1.GetShadowResponse{}
	content := d.Document(ShadowCountsDocument).GetContent()
	if content == "" || (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(content), saved) != nil || saved.GetPolicySet().GetEtag() != s.set.GetEtag() {
		return
	}

	s.epoch = saved.GetPolicySet().GetEpoch()
	for _, c := range saved.GetCounts() {
		s.count(c)
	}

	s.changed = false
}

// add counts a report unless it belongs to an earlier shadow evaluation.
func (s *shadow) add(in *samplingv1.ReportTrafficRequest) {
	if s.set == nil || in.GetEpoch() < s.epoch {
		return
	}

	for _, c := range in.GetShadow() {
		s.count(c)
	}
}

func (s *shadow) count(c *samplingv1.ShadowCount) {
	k := outcomePair{c.GetVerdict(), c.GetShadowVerdict(), c.GetPolicy(), c.GetShadowPolicy()}
	if s.counts[k] == nil && len(s.counts) >= maxOutcomes {
		k.policy, k.shadowPolicy = "*", "*"
	}

	sum := s.counts[k]
	if sum == nil {
		sum = &samplingv1.ShadowCount{
			Verdict: k.verdict, Policy: k.policy, ShadowVerdict: k.shadowVerdict, ShadowPolicy: k.shadowPolicy, ExampleTraceId: c.GetExampleTraceId(),
		}
		s.counts[k] = sum
	}

	sum.Traces += c.GetTraces()
	sum.Spans += c.GetSpans()
	s.changed = true
}

// response returns the counts, or nil if there is no shadow evaluation.
func (s *shadow) response() *samplingv1.GetShadowResponse {
	if s.set == nil {
		return nil
	}

	out := &samplingv1.GetShadowResponse{PolicySet: proto.CloneOf(s.set), StartTime: s.set.GetUpdateTime()}
	for _, c := range slices.SortedFunc(maps.Values(s.counts), compareCounts) {
		out.Counts = append(out.Counts, proto.CloneOf(c))
	}
	return out
}

// compareCounts orders counts by traces, highest first, and then by their policies and verdicts.
func compareCounts(a, b *samplingv1.ShadowCount) int {
	if c := cmp.Compare(b.GetTraces(), a.GetTraces()); c != 0 {
		return c
	}
	if c := cmp.Compare(a.GetPolicy(), b.GetPolicy()); c != 0 {
		return c
	}
	if c := cmp.Compare(a.GetShadowPolicy(), b.GetShadowPolicy()); c != 0 {
		return c
	}
	if c := cmp.Compare(a.GetVerdict(), b.GetVerdict()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetShadowVerdict(), b.GetShadowVerdict())
}

// checkpoint returns the encoded counts if a checkpoint is due, and "" otherwise.
func (s *shadow) checkpoint(now time.Time) string {
	if !s.changed || now.Sub(s.written) < checkpointInterval {
		return ""
	}

	s.changed, s.written = false, now
	out := s.response()
	out.PolicySet = &samplingv1.PolicySet{Etag: s.set.GetEtag(), Epoch: s.epoch}
	return protojson.Format(out)
}
