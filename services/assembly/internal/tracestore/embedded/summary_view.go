package embedded

import (
	"math"
	"time"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/codec"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// summaryView is a reusable zero-copy view of a stored summary.
type summaryView struct {
	locations []blockstore.Place
	start     int64 // Unix ns
	duration  int64 // ns
	errors    uint64
	// weight is the adjusted count.
	weight          float64
	root, operation []byte
	services        [][]byte
	groups          []groupView
	more            bool
	tenants         [][]byte
	outline         []byte

	names []byte // buffer for detach
}

// detach copies the root's names. Afterwards they, the numbers and the locations outlive the Pebble
// value.
func (b *summaryView) detach() {
	n := len(b.root)
	b.names = append(append(b.names[:0], b.root...), b.operation...)
	b.root, b.operation = b.names[:n:n], b.names[n:]
}

type groupView struct {
	service, operation []byte
	failed             bool
}

// parse decodes a value written by appendRecord.
func (b *summaryView) parse(start int64, value []byte) error {
	*b = summaryView{locations: b.locations[:0], services: b.services[:0], groups: b.groups[:0], tenants: b.tenants[:0], names: b.names, start: start}
	r := codec.Reader{Buf: value}
	b.locations = readLocations(&r, b.locations)
	version := r.Byte()
	r.Failed = !b.parseProto(r.Bytes()) || r.Failed
	for n := min(r.Uvarint(), model.MaxGroups); n > 0 && !r.Failed; n-- {
		b.groups = append(b.groups, groupView{r.Bytes(), r.Bytes(), r.Bool()})
	}
	b.more = r.Bool()
	for n := r.Uvarint(); n > 0 && !r.Failed; n-- {
		b.tenants = append(b.tenants, r.Bytes())
	}
	b.outline = r.Bytes()
	b.weight = max(b.weight, 1)
	if r.Failed || len(b.locations) == 0 || version != model.SummaryVersion {
		return model.ErrCorruptSummary
	}
	return nil
}

// Protobuf tags of TraceSummary and Duration: field number × 8 + wire type.
const (
	summaryRoot, summaryOperation, summaryDuration = 2<<3 | codec.WireBytes, 3<<3 | codec.WireBytes, 5<<3 | codec.WireBytes
	summaryErrors, summaryServices, summaryWeight  = 7<<3 | codec.WireVarint, 8<<3 | codec.WireBytes, 13<<3 | codec.WireFixed64
	durationSeconds, durationNanos                 = 1<<3 | codec.WireVarint, 2<<3 | codec.WireVarint
)

// parseProto decodes the searchable fields of an assemblyv1.TraceSummary.
func (b *summaryView) parseProto(m []byte) (ok bool) {
	r := codec.Reader{Buf: m}
	for len(r.Buf) > 0 {
		tag, number, text := r.Field()
		switch tag {
		case summaryRoot:
			b.root = text
		case summaryOperation:
			b.operation = text
		case summaryServices:
			b.services = append(b.services, text)
		case summaryErrors:
			b.errors = number
		case summaryWeight:
			b.weight = math.Float64frombits(number)
		case summaryDuration:
			for d := (codec.Reader{Buf: text}); len(d.Buf) > 0; {
				switch tag, number, _ := d.Field(); tag {
				case durationSeconds:
					b.duration += int64(number) * int64(time.Second)
				case durationNanos:
					b.duration += int64(number)
				}
			}
		}
	}
	return !r.Failed
}

// matches reports whether the summary may match q, and whether the spans must be read to confirm
// it.
func (b *summaryView) matches(q *tracestore.Query) (fits, look bool) {
	if !q.MatchesTimes(b.start, time.Duration(b.duration)) || q.Service != "" && !contains(b.services, q.Service) {
		return false, false
	}
	named, failed := q.Operation == "", false
	for i := range b.groups {
		g := &b.groups[i]
		if q.Service != "" && string(g.service) != q.Service {
			continue
		}
		failed = failed || g.failed
		named = named || string(g.operation) == q.Operation
	}
	if q.Service == "" {
		failed = b.errors > 0
	}
	unsure := b.more && (!named || q.Service != "" && !failed && q.Status != 0)
	switch {
	case !named && !b.more:
		return false, false
	case !unsure && q.Status == assemblyv1.StatusFilter_STATUS_FILTER_ERROR && !failed:
		return false, false
	case q.Status == assemblyv1.StatusFilter_STATUS_FILTER_OK && failed:
		return false, false
	}
	return true, unsure || len(q.Attributes) > 0
}

func contains(texts [][]byte, text string) bool {
	for _, t := range texts {
		if string(t) == text {
			return true
		}
	}
	return false
}
