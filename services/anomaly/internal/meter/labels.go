package meter

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"

	"github.com/triflow/triflow/services/anomaly/internal/detect"
)

// Limits on names and labels, with lengths in bytes. Points that exceed them are ignored, because
// truncation could merge distinct series.
const (
	MaxName, MaxLabels          = 256, 32
	MaxKey, MaxValue            = 256, 1024
	longestSuffix               = len(".rate")
	labelService                = "service"
	labelInstance               = "service.instance.id"
	attrService, unknownService = "service.name", "unknown_service"
)

func validName(name string) bool {
	return len(name) > 0 && len(name) <= MaxName-longestSuffix && !isReserved(name)
}

// key uniquely encodes i.
func (i Identity) key() string {
	return fmt.Sprintf("%q%q%q%d%t%t", i.Name, i.Unit, i.Scope, i.Type, i.Delta, i.Monotonic)
}

// identify returns a point's labels and their unique key, or false if they are invalid. It includes
// the instance ID so that the counters of different instances are not mixed.
func identify(resource, attributes []*commonv1.KeyValue) (labels map[string]string, key string, ok bool) {
	labels = make(map[string]string, len(attributes)+2)
	for _, a := range attributes {
		value, scalar := text(a.GetValue())
		if !scalar {
			return nil, "", false
		}
		labels[a.GetKey()] = value
	}
	labels[labelService] = unknownService
	for _, a := range resource {
		value, scalar := text(a.GetValue())
		switch {
		case !scalar || value == "":
		case a.GetKey() == attrService:
			labels[labelService] = value
		case a.GetKey() == labelInstance:
			labels[labelInstance] = value
		}
	}
	keys := make([]string, 0, len(labels))
	for k, v := range labels {
		if len(k) > MaxKey || len(v) > MaxValue {
			return nil, "", false
		}
		keys = append(keys, k)
	}
	slices.Sort(keys)
	var b strings.Builder
	for _, k := range keys {
		b.WriteString(strconv.Quote(k) + strconv.Quote(labels[k]))
	}
	return labels, b.String(), len(labels) <= MaxLabels
}

// isReserved reports whether name belongs to Triflow's derived series, which clients must not
// spoof.
func isReserved(name string) bool {
	return strings.HasPrefix(name, "edge.") || strings.HasPrefix(name, "log.template.") || strings.HasPrefix(name, "service.")
}

// text formats a scalar value. It returns false for arrays, maps and bytes.
func text(v *commonv1.AnyValue) (string, bool) {
	switch x := v.GetValue().(type) {
	case *commonv1.AnyValue_StringValue:
		return x.StringValue, true
	case *commonv1.AnyValue_BoolValue:
		return strconv.FormatBool(x.BoolValue), true
	case *commonv1.AnyValue_IntValue:
		return strconv.FormatInt(x.IntValue, 10), true
	case *commonv1.AnyValue_DoubleValue:
		return strconv.FormatFloat(x.DoubleValue, 'g', -1, 64), true
	}
	return "", v.GetValue() == nil
}

// gaugeKind classifies a metric by its semantic convention suffix.
func gaugeKind(name string) detect.Kind {
	switch last := name[strings.LastIndexAny(name, "._")+1:]; last {
	case "utilization":
		return detect.Utilization
	case "depth", "backlog", "lag", "pending", "queued", "waiting":
		return detect.Backlog
	}
	return detect.DisplayOnly
}

// secondsOf returns the length of a time unit in seconds.
func secondsOf(unit string) (float64, bool) {
	switch unit {
	case "s":
		return 1, true
	case "ms":
		return 1e-3, true
	case "us":
		return 1e-6, true
	case "ns":
		return 1e-9, true
	}
	return 0, false
}
