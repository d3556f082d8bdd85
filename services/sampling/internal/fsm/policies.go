package fsm

import (
	"bytes"
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

// Rules is the compiled policy set of one epoch. It is immutable.
type Rules struct {
	Proto    *samplingv1.PolicySet // nil until the first policy set is applied
	Compiled *policy.Set
	Epoch    uint64
}

// newRules combines the policies, boosts, shadow and thresholds documents, each a PolicySet in JSON.
func newRules(d *document.State) Rules {
	m := readSet(d, document.Policies)
	if m == nil {
		return Rules{Compiled: &policy.Set{}, Epoch: d.Epoch()}
	}

	m.Epoch = d.Epoch()
	// Boosts come last, so that they do not affect otherwise policies.
	boosts := readSet(d, policy.BoostDocument).GetPolicies()
	m.Policies = append(m.Policies, policy.Unexpired(boosts, m.GetUpdateTime().AsTime())...)
	m.Shadow = readSet(d, document.Shadow)
	m.Thresholds = readSet(d, document.Thresholds).GetThresholds()
	set, errs := policy.Compile(m) // another version may have validated the documents

	for _, f := range errs {
		m.Errors = append(m.Errors, f.Path+": "+f.Text)
	}

	for _, f := range policy.Validate(m.GetShadow()) {
		m.Errors = append(m.Errors, "shadow."+f.Path+": "+f.Text)
	}
	return Rules{Proto: m, Compiled: set, Epoch: m.GetEpoch()}
}

// readSet decodes the named document, or returns nil if it does not exist. Unknown fields, which a
// newer voter may have written, are ignored. Invalid content falls back to DefaultPolicies.
func readSet(documents *document.State, name string) *samplingv1.PolicySet {
	d, err := documents.Get(name, 0)
	if err != nil {
		return nil
	}

	m := &samplingv1.PolicySet{}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(d.GetContent()), m); err != nil {
		m = DefaultPolicies()
	}

	m.Etag, m.UpdateTime = d.GetEtag(), d.GetUpdateTime()
	m.AttributeKeys = policy.AttributeKeys(m)
	return m
}

// DefaultPolicies returns the initial policy set, which keeps every trace.
func DefaultPolicies() *samplingv1.PolicySet {
	return &samplingv1.PolicySet{Policies: []*samplingv1.Policy{
		{Name: "everything", Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}},
	}}
}

// EncodePolicySet returns deterministic, indented JSON suitable for line diffs.
func EncodePolicySet(m *samplingv1.PolicySet) (string, error) {
	text, err := protojson.Marshal(m)
	if err != nil {
		return "", fmt.Errorf("encode policies: %w", err)
	}
	var out bytes.Buffer
	if err := json.Indent(&out, text, "", "  "); err != nil { // protojson randomizes whitespace
		return "", fmt.Errorf("encode policies: %w", err)
	}
	return out.String() + "\n", nil
}
