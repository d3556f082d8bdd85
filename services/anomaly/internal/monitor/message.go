package monitor

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/entity"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/track"
)

var kinds = [...]anomalyv1.AnomalyKind{
	detect.Spike:      anomalyv1.AnomalyKind_ANOMALY_KIND_SPIKE,
	detect.LevelShift: anomalyv1.AnomalyKind_ANOMALY_KIND_LEVEL_SHIFT,
	detect.Drift:      anomalyv1.AnomalyKind_ANOMALY_KIND_DRIFT,
	detect.Variance:   anomalyv1.AnomalyKind_ANOMALY_KIND_VARIANCE,
	detect.Flatline:   anomalyv1.AnomalyKind_ANOMALY_KIND_FLATLINE,
}

func kindOf(name string, a detect.Anomaly) anomalyv1.AnomalyKind {
	switch {
	case name == derive.LogRate && a.Up:
		return anomalyv1.AnomalyKind_ANOMALY_KIND_BURSTING_TEMPLATE
	case name == derive.LogRate && a.Value == 0:
		return anomalyv1.AnomalyKind_ANOMALY_KIND_VANISHED_TEMPLATE
	}
	return kinds[a.Pattern]
}

func (s *series) message(a *track.Anomaly) *anomalyv1.Anomaly {
	key, _ := s.origin.identify()
	d := s.origin.Describe()
	out := &anomalyv1.Anomaly{
		Id: s.anomalyID(a.Start), Series: &anomalyv1.Series{Name: key.Name, Labels: d.Labels},
		Service: entity.ServiceName(key.Service), ServiceId: key.Service, Entities: d.Entities,
		Kind: kindOf(key.Name, a.Anomaly), Unit: d.Unit, Description: description(key.Name, d.Unit, a.Anomaly),
		Direction: anomalyv1.Direction_DIRECTION_DOWN,
		Score:     a.Score, Value: a.Value, Expected: a.Expected, Scale: a.Scale, Confidence: a.Confidence,
		StartTime: timestamp(a.Start), DetectTime: timestamp(a.Detect()), LastTime: timestamp(a.Last),
		EndTime: timestamp(a.End), EndDetectTime: timestamp(a.EndDetect),
	}
	if a.Up {
		out.Direction = anomalyv1.Direction_DIRECTION_UP
	}

	for _, p := range a.Peaks {
		out.Peaks = append(out.Peaks, &anomalyv1.Peak{
			Time: timestamp(p.Last), Score: p.Score, Value: p.Value, Confidence: p.Confidence, Expected: p.Expected, Scale: p.Scale,
		})
	}
	return out
}

// timestamp returns nil for 0.
func timestamp(unixNano int64) *timestamppb.Timestamp {
	if unixNano == 0 {
		return nil
	}
	return timestamppb.New(time.Unix(0, unixNano))
}

func description(name, unit string, a detect.Anomaly) string {
	verb, degree := "fell", "less"
	if a.Up {
		verb, degree = "rose", "more"
	}

	switch a.Pattern {
	case detect.Flatline:
		return fmt.Sprintf("%s stopped changing at %s.", name, quantity(a.Value, unit))
	case detect.Variance:
		return fmt.Sprintf("%s varied %s than usual.", name, degree)
	case detect.Drift:
		verb += " gradually"
	}
	return fmt.Sprintf("%s %s to %s (expected %s).", name, verb, quantity(a.Value, unit), quantity(a.Expected, unit))
}

// quantity formats a value with at least four significant digits, followed by its UCUM unit.
func quantity(value float64, unit string) string {
	text := strconv.FormatFloat(value, 'g', 4, 64)
	if size := math.Abs(value); size >= 1000 && size < 1e15 {
		text = strconv.FormatFloat(value, 'f', 0, 64)
	}
	if unit == "" || unit == "1" || unit == "1/s" {
		return text + strings.TrimPrefix(unit, "1")
	}
	return text + " " + strings.ReplaceAll(strings.ReplaceAll(unit, "{", ""), "}", "")
}
