package senderstats

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// String length limits, in bytes.
const (
	maxName = 256
	maxText = 1024
	maxItem = 4096
)

// row holds the statistics of one sender.
type row struct {
	key         string
	signal      handoffv1.Signal
	tenant      string
	service     string // ID
	streamName  string // see ServiceOf
	sdk         string
	address     string
	credential  string
	first, last time.Time
	batch       uint64 // number of the last batch counted
	counters
	rejected map[string]uint64 // items by reason; allocated lazily
	sample   *ingestionv1.RejectedItem
	lags     window
}

// appendKey appends the identity of a sender to key.
func appendKey(key []byte, b *Batch, s *otlp.Source, service entity.Service) []byte {
	key = append(key, byte(b.Request.Signal))
	key = appendText(key, b.Tenant)
	key = appendText(key, b.Address)
	key = appendText(key, b.Credential)
	key = appendText(appendText(appendText(key, service.Name), service.Namespace), service.Environment)
	key = appendText(key, s.SDKLanguage)
	key = appendText(key, s.SDKName)
	return appendText(key, s.SDKVersion)
}

// appendText appends truncated text with a length prefix, which keeps keys unambiguous.
func appendText[T string | []byte](key []byte, text T) []byte {
	text = text[:min(len(text), maxName)]
	key = binary.BigEndian.AppendUint16(key, uint16(len(text)))
	return append(key, text...)
}

// newRow creates a row, copying all strings out of the request.
func newRow(key string, now time.Time, b *Batch, s *otlp.Source, service entity.Service) *row {
	r := &row{
		key: key, signal: signalOf(b.Request), first: now, last: now,
		tenant: truncate.Valid(b.Tenant, maxName), address: truncate.Valid(b.Address, maxName), credential: truncate.Valid(b.Credential, maxName),
		streamName: ServiceOf(s),
		service: entity.Service{
			Name: truncate.Valid(service.Name, maxName), Namespace: truncate.Valid(service.Namespace, maxName),
			Environment: truncate.Valid(service.Environment, maxName),
		}.ID(),
	}
	var sdk []string
	for _, part := range [][]byte{s.SDKLanguage, s.SDKName, s.SDKVersion} {
		if len(part) > 0 {
			sdk = append(sdk, truncate.Valid(string(part), maxName))
		}
	}

	r.sdk = strings.Join(sdk, " ")
	return r
}

// ServiceOf returns the service name under which the streams of a source are tracked.
func ServiceOf(s *otlp.Source) string {
	if len(s.Service) == 0 {
		return entity.UnknownService
	}
	return truncate.Valid(string(s.Service), maxName)
}

// maxClockSkew is far above the error of synchronized clocks.
const maxClockSkew = time.Second

// recordLag records the lags of a source. It returns the number of items at least maxClockSkew in
// the future.
func (r *row) recordLag(now time.Time, s *otlp.Source) (future uint64) {
	if s.Timestamped == 0 {
		return 0
	}

	h, arrived := r.lags.at(now), uint64(now.UnixNano())
	add := func(at, items uint64) {
		if at > arrived {
			r.futureItems += items
			if at-arrived >= uint64(maxClockSkew) {
				future += items
			}

			at = arrived
		}
		h.add(bucket(arrived-at), items)
	}
	if s.Timestamped == 1 {
		add(s.Latest, 1)
		return future
	}
	add(s.Earliest, 1)
	add(s.Latest, 1)
	if s.Timestamped > 2 {
		add(s.MeanTime(), uint64(s.Timestamped-2))
	}
	return future
}

// countBatch counts a batch once, however many of its sources belong to r.
func (r *row) countBatch(batch uint64) {
	if r.batch != batch {
		r.batch = batch
		r.batches++
	}
}

func (r *row) countRejected(reason string, items int) {
	if r.rejected == nil {
		r.rejected = map[string]uint64{}
	}

	r.rejected[reason] += uint64(items)
}

func (r *row) proto(now time.Time, delivery ewma) *ingestionv1.Sender {
	var lags histogram
	r.lags.mergeInto(&lags, now)
	s := &ingestionv1.Sender{
		Signal: r.signal, Tenant: r.tenant, Service: entity.ServiceName(r.service), ServiceId: r.service,
		Sdk: r.sdk, Address: r.address, Credential: r.credential,
		FirstTime: timestamppb.New(r.first), LastTime: timestamppb.New(r.last),
		Batches: r.batches, Accepted: r.accepted, Sample: r.sample, Lag: lags.proto(), Quality: r.quality(&lags, delivery), FutureItems: r.futureItems,
	}
	for _, reason := range slices.Sorted(maps.Keys(r.rejected)) {
		s.Rejected = append(s.Rejected, &ingestionv1.RejectedCount{Reason: reason, Items: r.rejected[reason]})
	}
	return s
}

func signalOf(r *otlp.Request) handoffv1.Signal {
	switch r.Signal {
	case otlp.SignalTraces:
		return handoffv1.Signal_SIGNAL_TRACES
	case otlp.SignalLogs:
		return handoffv1.Signal_SIGNAL_LOGS
	case otlp.SignalMetrics:
		return handoffv1.Signal_SIGNAL_METRICS
	}
	return handoffv1.Signal_SIGNAL_UNSPECIFIED
}
