package ingestion

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/pkg/entity"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/router"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

// instruments holds the observable metrics. They read the same counters as the API.
type instruments struct {
	inFlight, backlog, walSize, reloadFailed, instances metric.Int64ObservableGauge
	accepted, done, rejected, requests                  metric.Int64ObservableCounter
	corrupt, lost, torn, syncFailures                   metric.Int64ObservableCounter
	pushed, retried, pushRejected, undecodable          metric.Int64ObservableCounter
	faults, faultItems, sequenced, reloads              metric.Int64ObservableCounter
	quality, timeliness, limit                          metric.Float64ObservableGauge
}

func registerMetrics(m metric.Meter, s *Service) error {
	inst := instrument.NewSet(m, "triflow.ingestion.")
	i := instruments{
		inFlight:     inst.Gauge("inflight.size", "By", "Memory reserved by in-flight requests. Requests are rejected as it approaches in-flight-bytes."),
		backlog:      inst.Gauge("backlog", "{item}", "Items not yet dispatched to the consuming service."),
		walSize:      inst.Gauge("wal.size", "By", "WAL size on disk. Requests are rejected when it reaches wal-bytes."),
		instances:    inst.Gauge("consumer.instances", "{process}", "Remote instances of the consuming service, by signal and state (healthy, unhealthy)."),
		accepted:     inst.ObservableCounter("accepted", "{item}", "Items written to the WAL since it was created."),
		done:         inst.ObservableCounter("done", "{item}", "Items acknowledged by the consuming service since the WAL was created."),
		rejected:     inst.ObservableCounter("rejected", "{item}", "Rejected items, by reason. An unparsed request counts as one item."),
		requests:     inst.ObservableCounter("requests", "{request}", "Export requests, including rejected ones."),
		corrupt:      inst.ObservableCounter("wal.corrupt", "{region}", "Corrupt regions found in the WAL."),
		lost:         inst.ObservableCounter("wal.lost", "{item}", "Items lost in corrupt WAL regions, derived from the adjacent records."),
		torn:         inst.ObservableCounter("wal.torn", "{region}", "Torn writes at the end of WAL segments. They usually hold no acknowledged data."),
		syncFailures: inst.ObservableCounter("wal.sync.failures", "{sync}", "Failed WAL writes and fsyncs."),
		pushed:       inst.ObservableCounter("dispatch.pushed", "{batch}", "Batches accepted by the consuming service."),
		retried:      inst.ObservableCounter("dispatch.retried", "{batch}", "Dispatch attempts that failed and were retried."),
		pushRejected: inst.ObservableCounter("dispatch.rejected", "{batch}", "Batches skipped because the consuming service rejected them permanently."),
		undecodable:  inst.ObservableCounter("dispatch.undecodable", "{batch}", "WAL records skipped because they could not be decoded."),
		faults:       inst.ObservableCounter("faults", "{finding}", "Fault detections, including repeats, by class, kind and signal."),
		faultItems:   inst.ObservableCounter("faults.items", "{item}", "Items affected by detected faults, by class, kind and signal."),
		sequenced:    inst.ObservableCounter("sequence.spans", "{span}", "Spans with SDK sequence numbers, by state (received, duplicate, lost, recovered)."),
		reloads:      inst.ObservableCounter("config.reloads", "{change}", "Runtime configuration changes applied, by setting."),
		reloadFailed: inst.Gauge("config.reload.failed", "{setting}", "1 if the last reload failed and the previous version is still active, by setting."),
		quality:      inst.FloatGauge("quality", "1", "Data quality from 0 to 1, by dimension (completeness, accuracy, consistency), for the 100 busiest service and signal pairs."),
		timeliness:   inst.FloatGauge("timeliness", "s", "Median delay from event time to acknowledgment by the consuming service, for the 100 busiest service and signal pairs."),
		limit:        inst.FloatGauge("tenant.limit", "1/s", "This instance's share of a tenant's rate limit, by resource (requests, items, bytes), for the 100 busiest tenants."),
	}
	_, err := inst.Observe(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(i.inFlight, s.admission.InFlightBytes())

		for _, st := range s.router.Streams() {
			i.observeStream(o, s, st)
		}

		_, unrouted := s.receiver.Unrouted().Total()
		i.observeRejections(o, "unspecified", unrouted)
		i.observeFaults(o, s)
		i.observeQuality(o, s)
		i.observeLimits(o, s)

		for _, set := range s.settings {
			state, changes := set.Status()
			attrs := metric.WithAttributes(attribute.String("setting", state.GetName()))
			o.ObserveInt64(i.reloads, int64(changes), attrs)
			o.ObserveInt64(i.reloadFailed, int64(min(len(state.GetError()), 1)), attrs)
		}
		return nil
	})
	return err
}

func (i *instruments) observeStream(o metric.Observer, s *Service, st *router.Stream) {
	signal := attribute.String("signal", st.Signal.String())
	attrs := metric.WithAttributeSet(attribute.NewSet(signal))
	l, disk, dispatch := st.Ledger(), s.queues[st.Signal].WAL().Stats(), st.DispatchStats()
	o.ObserveInt64(i.backlog, int64(l.GetBacklog()), attrs)
	o.ObserveInt64(i.walSize, int64(l.GetWalBytes()), attrs)
	o.ObserveInt64(i.accepted, int64(l.GetAccepted()), attrs)
	o.ObserveInt64(i.done, int64(l.GetDone()), attrs)

	requests, rejected := s.receiver.Counts(st.Signal).Total()
	o.ObserveInt64(i.requests, int64(requests), attrs)
	i.observeRejections(o, st.Signal.String(), rejected)
	o.ObserveInt64(i.corrupt, int64(disk.Corruptions), attrs)
	o.ObserveInt64(i.lost, int64(disk.LostWeight), attrs)
	o.ObserveInt64(i.torn, int64(disk.TornTails), attrs)
	o.ObserveInt64(i.syncFailures, int64(disk.SyncFailures), attrs)
	o.ObserveInt64(i.pushed, int64(dispatch.Pushed), attrs)
	o.ObserveInt64(i.retried, int64(dispatch.Retries), attrs)
	o.ObserveInt64(i.pushRejected, int64(dispatch.Rejected), attrs)
	o.ObserveInt64(i.undecodable, int64(dispatch.Undecodable), attrs)
	if st.Partitioned() {
		n := map[string]int64{"healthy": 0, "unhealthy": 0}
		for _, m := range st.Status().GetEndpoints() {
			if m.GetHealthy() {
				n["healthy"]++
			} else {
				n["unhealthy"]++
			}
		}

		for state, n := range n {
			o.ObserveInt64(i.instances, n, metric.WithAttributes(signal, attribute.String("state", state)))
		}
	}
}

func (i *instruments) observeRejections(o metric.Observer, signal string, all []*ingestionv1.RejectedCount) {
	for _, r := range all {
		o.ObserveInt64(i.rejected, int64(r.GetItems()), metric.WithAttributes(attribute.String("signal", signal), attribute.String("reason", r.GetReason())))
	}
}

func (i *instruments) observeFaults(o metric.Observer, s *Service) {
	for d, n := range s.faults.Counts() {
		attrs := metric.WithAttributes(attribute.String("class", classLabel(d.Class)), attribute.String("kind", d.Kind),
			attribute.String("signal", signalLabel(d.Signal)))
		o.ObserveInt64(i.faults, int64(n.Findings), attrs)
		o.ObserveInt64(i.faultItems, int64(n.Items), attrs)
	}

	numbers := s.senders.Streams()
	for state, n := range map[string]uint64{
		"received": numbers.Received, "duplicate": numbers.Duplicate, "lost": numbers.Gap, "recovered": numbers.Recovered,
	} {
		o.ObserveInt64(i.sequenced, int64(n), metric.WithAttributes(attribute.String("state", state)))
	}
}

// maxSeries limits the cardinality of per-service and per-tenant gauges.
const maxSeries = 100

func (i *instruments) observeQuality(o metric.Observer, s *Service) {
	for _, f := range s.api.ServiceStats(senderstats.Query{Limit: maxSeries}) {
		attrs := []attribute.KeyValue{
			attribute.String("tenant", f.Tenant), attribute.String("signal", signalLabel(f.Signal)),
			attribute.String("service", entity.ServiceName(f.Service)), attribute.String("service_id", f.Service),
		}
		for name, share := range map[string]*float64{
			"completeness": f.Quality.Completeness, "accuracy": f.Quality.Accuracy, "consistency": f.Quality.Consistency,
		} {
			if share != nil {
				o.ObserveFloat64(i.quality, *share, metric.WithAttributes(append(attrs, attribute.String("dimension", name))...))
			}
		}
		if f.Quality.TimelinessSeconds != nil {
			o.ObserveFloat64(i.timeliness, *f.Quality.TimelinessSeconds, metric.WithAttributes(attrs...))
		}
	}
}

func (i *instruments) observeLimits(o metric.Observer, s *Service) {
	busiest := s.admission.Usage(s.deps.Now())
	for _, u := range busiest[:min(len(busiest), maxSeries)] {
		for _, a := range u.Allowances {
			o.ObserveFloat64(i.limit, a.Share(), metric.WithAttributes(attribute.String("tenant", u.Name), attribute.String("resource", a.Resource)))
		}
	}
}

func classLabel(c ingestionv1.FaultClass) string {
	return strings.ToLower(strings.TrimPrefix(c.String(), "FAULT_CLASS_"))
}

func signalLabel(s handoffv1.Signal) string {
	return strings.ToLower(strings.TrimPrefix(s.String(), "SIGNAL_"))
}
