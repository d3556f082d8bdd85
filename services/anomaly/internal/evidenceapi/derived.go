package evidenceapi

import (
	"context"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// maxFamilyPoints limits the points that are read for one family.
const maxFamilyPoints = 4_000_000

// family describes how stored series are summed into evidence series.
type family struct {
	matchers [][]*labels.Matcher
	subject  subjectFunc
	// The signals of the event rate, the ratio of failures and the mean duration. Each may be empty.
	rate, ratio, mean evidence.Signal
	// detail, if set, names a family that is restricted to some services when it is too large.
	detail string
}

// subjectFunc returns the subject of a stored series, or false to skip it.
type subjectFunc func(labels.Labels) (subject, bool)

// subject is what an evidence series describes.
type subject struct {
	resource, peer  resource
	operation, name string
	async           bool
}

// hash is stable across restarts.
func (s *subject) hash() uint64 {
	r := &s.resource
	return xxhash.Sum64String(strings.Join([]string{
		r.id, r.kind, r.instance, r.version, r.host, r.pod, r.container, r.containerID, r.namespace,
		r.workload, r.ip, r.process, r.executable, r.target, r.cluster, r.commit, r.workloadKind, r.criticality, r.hostname,
		s.peer.id, s.peer.kind, s.operation, s.name, strconv.FormatBool(s.async),
	}, "\xff"))
}

// resource is the comparable form of evidencev1.Resource.
type resource struct {
	id, kind, instance, version, host, pod, container, containerID, namespace string
	workload, ip, process, executable, target, cluster, commit, workloadKind  string
	criticality, hostname                                                     string
}

func resourceOf(r *entity.Resource) resource {
	return resource{
		r.Service.ID(), r.Dependency, r.Instance, r.Version, r.Host, r.Pod, r.Container, r.ContainerID, r.Namespace,
		r.Workload.Name, r.IP, r.Process, r.Executable, r.Target, r.Cluster, r.Commit, r.Workload.Kind, r.Criticality, r.Hostname,
	}
}

func (r resource) proto() *evidencev1.Resource {
	if r.id == "" {
		return nil
	}
	return &evidencev1.Resource{
		ServiceId: r.id, Kind: r.kind, Instance: r.instance, Version: r.version,
		Host: r.host, Pod: r.pod, Container: r.container, ContainerId: r.containerID, Namespace: r.namespace,
		Workload: r.workload, Ip: r.ip, Process: r.process, Executable: r.executable, Target: r.target, Cluster: r.cluster, Commit: r.commit,
		WorkloadKind: r.workloadKind, Criticality: r.criticality, Hostname: r.hostname,
	}
}

// readFamilies adds families that are derived from a signal to the response.
func (r *reader) readFamilies(ctx context.Context, signal entity.Signal, families ...family) error {
	start, err := r.derivedStart(ctx, signal)
	if err != nil {
		return err
	}

	for _, f := range families {
		err := r.store.ViewDerived(ctx, f.matchers, func(stored []metricstore.DerivedSeries) error {
			return r.readFamily(ctx, &f, stored, start)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) readFamily(ctx context.Context, f *family, stored []metricstore.DerivedSeries, start int64) error {
	groups := map[subject][]metricstore.DerivedSeries{}
	for _, s := range stored {
		if key, ok := f.subject(s.Labels); ok && !r.isExcluded(key.resource.id) {
			groups[key] = append(groups[key], s)
		}
	}
	r.limitDetail(f, groups)

	points := 0
	var windows spanseries.Windows

	for key, group := range groups {
		windows = windows[:0]
		for _, s := range group {
			s.AddTo(&windows, start, r.end)
		}

		points += len(windows)
		if points > maxFamilyPoints {
			return metricstore.ErrTooManyValues
		}
		if len(windows) > 0 {
			r.out.Series = append(r.out.Series, f.series(key, windows)...)
		}
	}
	return ctx.Err()
}

func (r *reader) isExcluded(service string) bool {
	return r.in.GetExclusive() && !r.preferred[service]
}

func (f *family) series(key subject, windows spanseries.Windows) (out []*evidencev1.Series) {
	id := key.hash()
	add := func(signal evidence.Signal, measure spanseries.Measure) {
		if signal == "" {
			return
		}

		s := &evidencev1.Series{
			Id: id ^ xxhash.Sum64String(string(signal)), Signal: string(signal), Resource: key.resource.proto(), Peer: key.peer.proto(),
			Operation: key.operation, Name: key.name, Async: key.async,
			Times: make([]int64, 0, len(windows)), Values: make([]float64, 0, len(windows)), Counts: make([]float64, 0, len(windows)),
		}
		for i := range windows {
			if value, count := measure(&windows[i].Totals); count > 0 {
				s.Times = append(s.Times, windows[i].Time)
				s.Values = append(s.Values, value)
				s.Counts = append(s.Counts, count)
			}
		}
		if len(s.Times) > 0 {
			out = append(out, s)
		}
	}
	add(f.rate, spanseries.Rate)
	add(f.ratio, spanseries.ErrorRatio)
	add(f.mean, spanseries.Mean)
	return out
}
