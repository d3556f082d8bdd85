package sampling

import (
	"bytes"
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

// rules is what an epoch judges by, made ready. It does not change.
type rules struct {
	message *samplingv1.PolicySet // nil before the first set
	set     *policy.Set
	epoch   uint64
}

// newRules puts the policy set together from the documents that an epoch is made of. Each of them is a PolicySet in JSON;
// "thresholds" has only its thresholds.
func newRules(d *document.State) rules {
	m := readSet(d, document.Policies)
	if m == nil {
		return rules{set: &policy.Set{}, epoch: d.Epoch()}
	}
	m.Epoch = d.Epoch()
	m.Trial = readSet(d, document.Trial)
	m.Thresholds = readSet(d, document.Thresholds).GetThresholds()
	set, _ := policy.Compile(m) // it was checked before it came into the log; a policy that is not known matches nothing
	return rules{message: m, set: set, epoch: m.GetEpoch()}
}

// readSet gives the set of a document, nil without one. It passes over what this version does not know, since a newer
// one may have written it. What it cannot read at all keeps everything.
func readSet(documents *document.State, name string) *samplingv1.PolicySet {
	d, err := documents.Get(name, 0)
	if err != nil {
		return nil
	}
	m := &samplingv1.PolicySet{}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(d.GetContent()), m); err != nil {
		m = firstPolicies()
	}
	m.Etag, m.UpdateTime = d.GetEtag(), d.GetUpdateTime()
	m.AttributeKeys = policy.AttributeKeys(m)
	return m
}

// firstPolicies lose nothing until somebody says what may be lost.
func firstPolicies() *samplingv1.PolicySet {
	return &samplingv1.PolicySet{Policies: []*samplingv1.Policy{
		{Name: "everything", Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}},
	}}
}

// encodeSet gives the JSON of a set, the same for equal sets, on many lines so that versions can be compared.
func encodeSet(m *samplingv1.PolicySet) (string, error) {
	text, err := protojson.Marshal(m)
	if err != nil {
		return "", fmt.Errorf("encode policies: %w", err)
	}
	var out bytes.Buffer
	if err := json.Indent(&out, text, "", "  "); err != nil { // protojson varies its spaces on purpose
		return "", fmt.Errorf("encode policies: %w", err)
	}
	return out.String() + "\n", nil
}

// asWritten gives a set without its output-only fields.
func asWritten(m *samplingv1.PolicySet) *samplingv1.PolicySet {
	m = proto.CloneOf(m)
	m.Epoch, m.Etag, m.UpdateTime, m.AttributeKeys, m.Thresholds, m.Trial = 0, "", nil, nil, nil, nil
	return m
}
