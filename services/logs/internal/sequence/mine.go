// Package sequence finds frequent sequences of log templates in stored traces and sessions.
package sequence

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/logmining/prefixspan"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

const (
	// MaxLength limits the records of a sequence, and so the length of a pattern.
	MaxLength = 500
	// maxWork limits mining to a few CPU-seconds.
	maxWork         = 500_000_000
	patternExamples = 3
)

// Request holds the validated fields of logsv1.ListSequencesRequest.
type Request struct {
	Query    logstore.Query
	Scope    Scope
	MinShare float64
	Options  prefixspan.Options
}

// Catalog lists the templates of one tenant.
type Catalog interface {
	ListTemplates(keep func(*logsv1.LogTemplate) bool) []*logsv1.LogTemplate
}

// templateID is a drain.ID as an ordered type, which PrefixSpan requires.
type templateID uint64

func (id templateID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

type event struct {
	time     int64
	number   uint64
	template templateID
}

// Mine returns the frequent patterns of the selected records. It scans at most Query.ScanLimit.
func Mine(ctx context.Context, records logstore.Reader, catalog Catalog, req Request) (*logsv1.ListSequencesResponse, error) {
	groups, warnings, err := group(ctx, records, req)
	if err != nil {
		return nil, err
	}
	// Recent sequences come first, because the first ones become examples.
	keys := slices.SortedFunc(maps.Keys(groups), func(a, b string) int { return compareEvents(groups[b][0], groups[a][0]) })
	sequences := make([][]templateID, len(keys))
	for i, key := range keys {
		for _, e := range groups[key] {
			sequences[i] = append(sequences[i], e.template)
		}
	}
	const rounding = 1e-9 // 0.07*100 is slightly more than 7
	o := req.Options
	o.MinSupport = max(o.MinSupport, int(math.Ceil(req.MinShare*float64(len(keys))-rounding)), 1)
	o.MaxWork, o.Examples = maxWork, patternExamples
	result, err := prefixspan.Mine(ctx, sequences, o)
	if err != nil {
		return nil, fmt.Errorf("mine log sequences: %w", err)
	}
	if result.Truncated {
		warnings = append(warnings, "Some patterns are omitted. Select a service, or raise the minimum support or the pattern limit.")
	}

	out := &logsv1.ListSequencesResponse{
		SequenceCount: int32(len(keys)), MinSupport: int32(o.MinSupport), Truncated: len(warnings) > 0, Warnings: warnings,
	}
	addPatterns(out, result.Patterns, keys, req.Scope, templatesByID(catalog))
	return out, nil
}

// group returns the ordered events of each sequence, and a warning for each limit reached.
func group(ctx context.Context, records logstore.Reader, req Request) (groups map[string][]event, warnings []string, err error) {
	groups = map[string][]event{}
	complete, err := records.Scan(ctx, req.Query, func(r logstore.ScannedRecord) {
		if key := req.Scope.key(r.Logs, r.Record); len(key) > 0 {
			template := templateID(binary.BigEndian.Uint64(r.Template[:]))
			groups[string(key)] = append(groups[string(key)], event{r.Time, r.Number, template})
		}
	})
	if err != nil {
		return nil, nil, err
	}

	if !complete {
		warnings = append(warnings, fmt.Sprintf("Only about the latest %d records were scanned. Narrow the time range.", req.Query.ScanLimit))
	}

	shortened := 0
	for key, events := range groups {
		slices.SortFunc(events, compareEvents)
		if len(events) > MaxLength {
			groups[key] = events[:MaxLength]
			shortened++
		}
	}
	if shortened > 0 {
		warnings = append(warnings, fmt.Sprintf("%d sequences were limited to their first %d records.", shortened, MaxLength))
	}
	return groups, warnings, nil
}

// compareEvents orders events by time and then by record number.
func compareEvents(a, b event) int {
	if c := cmp.Compare(a.time, b.time); c != 0 {
		return c
	}
	return cmp.Compare(a.number, b.number)
}

// templatesByID indexes the templates by their own IDs and the IDs that were merged into them.
func templatesByID(catalog Catalog) map[string]*logsv1.LogTemplate {
	byID := map[string]*logsv1.LogTemplate{}
	for _, t := range catalog.ListTemplates(func(*logsv1.LogTemplate) bool { return true }) {
		byID[t.GetId()] = t
		for _, merged := range t.GetMergedIds() {
			byID[merged] = t
		}
	}
	return byID
}

// addPatterns adds patterns to out until they reach a size that fits in a gRPC message.
func addPatterns(out *logsv1.ListSequencesResponse, patterns []prefixspan.Pattern[templateID], keys []string, scope Scope, templates map[string]*logsv1.LogTemplate) {
	const maxBytes = 3 << 20
	size := 0
	for _, p := range patterns {
		row := &logsv1.SequencePattern{Support: int32(p.Support), Share: float64(p.Support) / float64(len(keys))}
		for _, id := range p.Items {
			t := templates[id.String()] // nil if the template was evicted
			row.Steps = append(row.Steps, &logsv1.SequenceStep{
				TemplateId: id.String(), Template: t.GetTemplate(), Service: t.GetService(), ServiceId: t.GetServiceId(),
			})
		}
		var examples []string
		for _, i := range p.Examples {
			examples = append(examples, keys[i])
		}

		row.ExampleTraceIds, row.ExampleSessionIds = scope.examples(examples)
		if size += proto.Size(row); size > maxBytes {
			out.Truncated = true
			out.Warnings = append(out.Warnings, fmt.Sprintf("Patterns beyond the response limit of %d MiB are omitted.", maxBytes>>20))
			return
		}

		out.Patterns = append(out.Patterns, row)
	}
}
