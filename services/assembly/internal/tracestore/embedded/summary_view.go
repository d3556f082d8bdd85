package embedded

import (
	"math"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/filter"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// summaryView is a reusable zero-copy view of a stored summary.
type summaryView struct {
	locations []blockstore.Location
	start     int64 // Unix ns
	duration  int64 // ns
	errors    uint64
	// weight is the adjusted count.
	weight          float64
	root, operation []byte
	services        [][]byte
	groups          []groupView
	more            bool
	tenant          []byte
	outline         []byte

	names []byte // buffer for detach
	plain []byte // buffer for a compressed record
}

// detach copies the root's names. Afterwards they, the numbers and the locations outlive the Pebble
// value.
func (v *summaryView) detach() {
	n := len(v.root)
	v.names = append(append(v.names[:0], v.root...), v.operation...)
	v.root, v.operation = v.names[:n:n], v.names[n:]
}

type groupView struct {
	service, operation []byte
	failed             bool
}

// parse decodes a value written by recordEncoder. The view is valid while value is, and until the next call.
func (v *summaryView) parse(start int64, value []byte) error {
	*v = summaryView{locations: v.locations[:0], services: v.services[:0], groups: v.groups[:0], names: v.names, plain: v.plain, start: start}

	plain, err := plainRecord(value, &v.plain)
	if err != nil {
		return err
	}

	r := codec.Reader{Buf: plain}
	v.locations = readLocations(&r, v.locations)
	version := r.Byte()
	r.Failed = !v.parseProto(r.Bytes()) || r.Failed
	for n := min(r.Uvarint(), model.MaxGroups); n > 0 && !r.Failed; n-- {
		v.groups = append(v.groups, groupView{r.Bytes(), r.Bytes(), r.Bool()})
	}

	v.more = r.Bool()
	v.tenant = r.Bytes()
	v.outline = r.Bytes()
	v.weight = max(v.weight, 1)
	if r.Failed || len(v.locations) == 0 || version != model.SummaryVersion {
		return model.ErrCorruptSummary
	}
	return nil
}

// Protobuf tags of TraceSummary and Duration: field number × 8 + wire type.
const (
	summaryRootID, summaryOperation, summaryDuration = 29<<3 | codec.WireBytes, 3<<3 | codec.WireBytes, 5<<3 | codec.WireBytes
	summaryErrors, summaryServiceIDs, summaryWeight  = 7<<3 | codec.WireVarint, 30<<3 | codec.WireBytes, 13<<3 | codec.WireFixed64
	durationSeconds, durationNanos                   = 1<<3 | codec.WireVarint, 2<<3 | codec.WireVarint
)

// parseProto decodes the searchable fields of an assemblyv1.TraceSummary.
func (v *summaryView) parseProto(m []byte) (ok bool) {
	r := codec.Reader{Buf: m}
	for len(r.Buf) > 0 {
		tag, number, text := r.Field()
		switch tag {
		case summaryRootID:
			v.root = text
		case summaryOperation:
			v.operation = text
		case summaryServiceIDs:
			v.services = append(v.services, text)
		case summaryErrors:
			v.errors = number
		case summaryWeight:
			v.weight = math.Float64frombits(number)
		case summaryDuration:
			for d := (codec.Reader{Buf: text}); len(d.Buf) > 0; {
				switch tag, number, _ := d.Field(); tag {
				case durationSeconds:
					v.duration += int64(number) * int64(time.Second)
				case durationNanos:
					v.duration += int64(number)
				}
			}
		}
	}
	return !r.Failed
}

// matches reports whether the summary may match q, and whether the spans must be read to confirm
// it. It ignores the attributes, filters and exclusions.
func (v *summaryView) matches(q *tracestore.Query) (match, checkSpans bool) {
	if string(v.tenant) != q.Tenant || !q.MatchesTimes(v.start, time.Duration(v.duration)) || !v.hasService(q) {
		return false, false
	}

	hasOperation := q.Operation == ""
	failed := false
	for i := range v.groups {
		g := &v.groups[i]
		if !matchesService(q, g.service) {
			continue
		}

		failed = failed || g.failed
		hasOperation = hasOperation || string(g.operation) == q.Operation
	}
	if q.Service == "" {
		failed = v.errors > 0
	}

	// A group that the summary omits may have the operation or an error of the service.
	statusUnknown := q.Service != "" && !failed && q.Status != 0
	inconclusive := v.more && (!hasOperation || statusUnknown)
	switch {
	case !hasOperation && !v.more:
		return false, false
	case !inconclusive && q.Status == assemblyv1.StatusFilter_STATUS_FILTER_ERROR && !failed:
		return false, false
	case q.Status == assemblyv1.StatusFilter_STATUS_FILTER_OK && failed:
		return false, false
	}
	return true, inconclusive
}

// hasService reports whether any service of the trace matches q.
func (v *summaryView) hasService(q *tracestore.Query) bool {
	for _, service := range v.services {
		if matchesService(q, service) {
			return true
		}
	}
	return false
}

// trace returns the values that filters can refer to.
func (v *summaryView) trace() *filter.Trace {
	return &filter.Trace{Duration: time.Duration(v.duration), RootName: string(v.operation), RootService: string(tracestore.ServiceName(v.root))}
}

func matchesService(q *tracestore.Query, serviceID []byte) bool {
	if q.Service == "" {
		return true
	}

	// Most IDs differ in the prefix that all matches share, and need no copy.
	prefix, _, _ := strings.Cut(q.Service, ",")
	hasPrefix := len(serviceID) >= len(prefix) && string(serviceID[:len(prefix)]) == prefix

	return hasPrefix && entity.MatchService(q.Service, string(serviceID))
}
