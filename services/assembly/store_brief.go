package assembly

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// summaryView is a reusable zero-copy view of a stored summary.
type brief struct {
	places   []blockstore.Place
	start    int64 // Unix ns
	duration int64 // ns
	errors   uint64
	// weight is the adjusted count.
	weight          float64
	root, operation []byte
	services        [][]byte
	groups          []briefGroup
	more            bool
	tenants         [][]byte
	outline         []byte

	names []byte // buffer for detach
}

// detach copies the root's names. Afterwards they, the numbers and the locations outlive the Pebble
// value.
func (b *brief) own() {
	n := len(b.root)
	b.names = append(append(b.names[:0], b.root...), b.operation...)
	b.root, b.operation = b.names[:n:n], b.names[n:]
}

type briefGroup struct {
	service, operation []byte
	failed             bool
}

// parse decodes a value written by appendRecord.
func (b *brief) read(start int64, value []byte) error {
	*b = brief{places: b.places[:0], services: b.services[:0], groups: b.groups[:0], tenants: b.tenants[:0], names: b.names, start: start}
	r := reader{b: value}
	b.places = readLocations(&r, b.places)
	version := r.flags()
	r.bad = !b.summary(r.text()) || r.bad
	for n := min(r.uvarint(), maxGroups); n > 0 && !r.bad; n-- {
		b.groups = append(b.groups, briefGroup{r.text(), r.text(), r.flag()})
	}
	b.more = r.flag()
	for n := r.uvarint(); n > 0 && !r.bad; n-- {
		b.tenants = append(b.tenants, r.text())
	}
	b.outline = r.text()
	b.weight = max(b.weight, 1)
	if r.bad || len(b.places) == 0 || version != rowVersion {
		return errRow
	}
	return nil
}

// Protobuf tags of TraceSummary and Duration: field number × 8 + wire type.
const (
	summaryRoot, summaryOperation, summaryDuration = 2<<3 | wireBytes, 3<<3 | wireBytes, 5<<3 | wireBytes
	summaryErrors, summaryServices, summaryWeight  = 7<<3 | wireVarint, 8<<3 | wireBytes, 13<<3 | wireFixed64
	durationSeconds, durationNanos                 = 1<<3 | wireVarint, 2<<3 | wireVarint
)

// parseProto decodes the searchable fields of an assemblyv1.TraceSummary.
func (b *brief) summary(m []byte) (ok bool) {
	r := reader{b: m}
	for len(r.b) > 0 {
		tag, number, text := r.field()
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
			for d := (reader{b: text}); len(d.b) > 0; {
				switch tag, number, _ := d.field(); tag {
				case durationSeconds:
					b.duration += int64(number) * int64(time.Second)
				case durationNanos:
					b.duration += int64(number)
				}
			}
		}
	}
	return !r.bad
}

// Field reads one protobuf field.
func (r *reader) field() (tag, number uint64, text []byte) {
	switch tag = r.uvarint(); tag & 7 {
	case wireVarint:
		number = r.uvarint()
	case wireBytes:
		text = r.text()
	case wireFixed64:
		if len(r.b) >= 8 {
			number, r.b = binary.LittleEndian.Uint64(r.b), r.b[8:]
			return tag, number, nil
		}
		fallthrough
	default:
		r.b, r.bad = nil, true
	}
	return tag, number, text
}

// matches reports whether the summary may match q, and whether the spans must be read to confirm
// it.
func (b *brief) matches(q *Query) (fits, look bool) {
	if !q.matchesTimes(b.start, time.Duration(b.duration)) || q.Service != "" && !contains(b.services, q.Service) {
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

// Protobuf wire types.
const wireVarint, wireFixed64, wireBytes = 0, 1, 2
