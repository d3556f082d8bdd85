package budget

import (
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// EncodeThresholds encodes t as a PolicySet in JSON. It returns "" if t is nil.
func EncodeThresholds(t Thresholds) string {
	if t == nil {
		return ""
	}
	return protojson.Format(&samplingv1.PolicySet{Thresholds: t.ToProto()})
}

// DecodeThresholds reverses EncodeThresholds. It skips invalid thresholds and returns nil for
// invalid JSON.
func DecodeThresholds(content string) Thresholds {
	m := &samplingv1.PolicySet{}
	if content == "" || (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(content), m) != nil {
		return nil
	}
	return ThresholdsFromProto(m.GetThresholds())
}

// ThresholdsFromProto converts the valid thresholds in list.
func ThresholdsFromProto(list []*samplingv1.KeyThreshold) Thresholds {
	t := Thresholds{}
	for _, k := range list {
		if v, err := threshold.Parse(k.GetThreshold()); err == nil {
			t[Key{Policy: k.GetPolicy(), Key: k.GetKey()}] = v
		}
	}
	return t
}
