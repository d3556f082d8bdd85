package snapshot

import (
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/spanseries"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// Series is a stored series whose entity and peer are not resolved yet. Its points are immutable.
type Series struct {
	evidence.Series
	// ID identifies the series within its tenant and source.
	ID uint64
	// resource is the sender, and after attribution the subject.
	resource entity.Resource
	cluster  string // of the sender
	peerKind string
	async    bool
	// initialTotal is the value of a counter before the first of its rates, or nil if it is unknown.
	initialTotal *float64
	// durations is empty or parallel to the times. Only the successful entries of the ledger have it.
	durations [][]evidence.Bucket
}

// NewSeries converts a series. The result aliases it. The caller sets the Meaning of a metric.
func NewSeries(source evidencev1.Source, in *evidencev1.Series) Series {
	sources := [...]evidence.Source{
		evidencev1.Source_SOURCE_SPANS: evidence.Spans, evidencev1.Source_SOURCE_METRICS: evidence.Metrics, evidencev1.Source_SOURCE_LOGS: evidence.Logs,
	}
	times := make([]evidence.Time, len(in.GetTimes()))

	for i, t := range in.GetTimes() {
		times[i] = evidence.Time(t)
	}

	r := in.GetResource()
	resource := entity.Resource{
		Service: entity.ParseService(r.GetServiceId()), Dependency: r.GetKind(), Instance: r.GetInstance(), Version: r.GetVersion(), Commit: r.GetCommit(),
		Host: r.GetHost(), Namespace: r.GetNamespace(), Workload: entity.Workload{Kind: r.GetWorkloadKind(), Name: r.GetWorkload()},
		Pod: r.GetPod(), IP: r.GetIp(), Criticality: r.GetCriticality(),
		Container: r.GetContainer(), ContainerID: r.GetContainerId(), Process: r.GetProcess(), Executable: r.GetExecutable(), Target: r.GetTarget(),
	}
	out := Series{ID: in.GetId(), resource: resource, cluster: r.GetCluster(), peerKind: in.GetPeer().GetKind(), async: in.GetAsync(), Series: evidence.Series{
		Entity: in.GetResource().GetServiceId(), Instance: in.GetResource().GetInstance(), Peer: in.GetPeer().GetServiceId(),
		Source: sources[source], Signal: evidence.Signal(in.GetSignal()), Operation: in.GetOperation(),
		Name: in.GetName(), Unit: in.GetUnit(), Attributes: in.GetAttributes(), Rate: in.GetRate(),
		Times: times, Values: in.GetValues(), Counts: in.GetCounts(), P50: in.GetP50(), P90: in.GetP90(),
	}}
	out.initialTotal = in.InitialTotal // nil differs from 0
	out.durations = newDurations(in)
	return out
}

func newDurations(in *evidencev1.Series) [][]evidence.Bucket {
	isAbandoned := in.GetAttributes()[spanseries.Abandoned] != ""

	out := make([][]evidence.Bucket, len(in.GetDurations()))
	for i, d := range in.GetDurations() {
		out[i] = make([]evidence.Bucket, len(d.GetIndexes()))
		for j, index := range d.GetIndexes() {
			out[i][j] = evidence.Bucket{Index: index, Count: d.GetCounts()[j], Abandoned: isAbandoned}
		}
	}
	return out
}

// Overlay returns s, which must have points, with the points of base that precede or follow them.
func (s Series) Overlay(base Series) Series {
	from, to := base.Bounds(evidence.Range{Start: s.Times[0] - 1, End: s.Times[len(s.Times)-1]})
	if from > 0 {
		s.initialTotal = base.initialTotal
	}

	s.Times, s.Values = splice(base.Times, from, to, s.Times), splice(base.Values, from, to, s.Values)
	s.Counts = splice(base.Counts, from, to, s.Counts)
	s.P50 = splice(base.P50, from, to, s.P50)
	s.P90 = splice(base.P90, from, to, s.P90)
	s.durations = splice(base.durations, from, to, s.durations)
	return s
}

func splice[T any](base []T, from, to int, middle []T) []T {
	if len(base) == 0 {
		return middle
	}
	return slices.Concat(base[:from], middle, base[to:])
}

// combine returns the series of all events of several derived series with the same signal.
func combine(parts []evidence.Series) evidence.Series {
	out := parts[0]
	if len(parts) == 1 {
		return out
	}

	isRate := out.Signal == evidence.Requests || out.Signal == evidence.Items || out.Signal == evidence.LogRecords
	values, counts := map[evidence.Time]float64{}, map[evidence.Time]float64{}
	for _, s := range parts {
		for i, t := range s.Times {
			counts[t] += s.Counts[i]
			if isRate {
				values[t] += s.Values[i]
			} else {
				values[t] += (s.Values[i] - values[t]) * s.Counts[i] / counts[t]
			}
		}
	}

	out.Times = slices.Sorted(maps.Keys(counts))
	out.Values = nil
	out.Counts = nil
	for _, t := range out.Times {
		out.Values = append(out.Values, values[t])
		out.Counts = append(out.Counts, counts[t])
	}
	return out
}
