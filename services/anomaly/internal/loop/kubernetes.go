package loop

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/detect"
	detectstate "github.com/triflow/triflow/pkg/detect/state"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/summary"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

const (
	// probeInterval is the event time between two reads while no sender is known to send Kubernetes records. A Collector may
	// give those records any service name. It is also the pause after an error.
	probeInterval = time.Minute
	// eventsExpectedTime is the time after a Kubernetes record in which each period with logs is read.
	eventsExpectedTime = time.Hour
	eventsTimeout      = 10 * time.Second
	// minDividedRange is the shortest range that is divided if it has too many records for one response.
	minDividedRange = 30 * time.Second
)

// EventsClient is the part of LogEvidenceService that lists Kubernetes events and the reports of the watcher.
type EventsClient interface {
	ListKubernetesEvents(context.Context, *evidencev1.ListKubernetesEventsRequest, ...grpc.CallOption) (*evidencev1.ListKubernetesEventsResponse, error)
}

// eventCursor decides when Kubernetes records are read. Its fields are exported for encoding/gob.
type eventCursor struct {
	// Unread is the start of the earliest logs that may have unread records, or 0.
	Unread int64
	// Read, Failed and Found are the ends of the latest periods with a read, with an error and with a record.
	Read, Failed, Found int64
	// Pending has the records that wait for their window.
	Pending detectstate.Kubernetes
}

// note records logs after a time that may have Kubernetes records.
func (c *eventCursor) note(after int64) { c.Unread = min(cmp.Or(c.Unread, after), after) }

// mayHaveEvents reports whether any sender of logs in some windows has no spans, and whether any is known to send Kubernetes
// records.
func mayHaveEvents(windows map[int64]*detect.Window, traced []string) (isPossible, isLikely bool) {
	for _, w := range windows {
		for _, s := range w.Senders {
			if s.Signal == entity.Kubernetes {
				return true, true
			}

			_, isTraced := slices.BinarySearch(traced, s.Service.Name)
			isPossible = isPossible || s.Signal == entity.Logs && !isTraced
		}
	}

	return isPossible, false
}

// read adds the unread records up to a time to c.Pending, if a read is due.
func (c *eventCursor) read(ctx context.Context, client EventsClient, end int64, isLikely bool) error {
	isExpected := isLikely || end-c.Found <= eventsExpectedTime.Milliseconds()
	if c.Unread == 0 || !isExpected && end-c.Read < probeInterval.Milliseconds() || end-c.Failed < probeInterval.Milliseconds() {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, eventsTimeout)
	defer cancel()

	var found detectstate.Kubernetes

	start := max(c.Unread, end-(readLength+eventtime.MaxLateness).Milliseconds())
	if err := listEvents(ctx, client, summary.Range{Start: start, End: end}, &found); err != nil {
		c.Failed = end
		return fmt.Errorf("list Kubernetes events: %w", err)
	}

	c.Unread = 0
	c.Read = end

	if !found.IsEmpty() {
		c.Found = end
	}

	c.Pending.Events = sortedByTime(c.Pending.Events, found.Events, timeOfEvent)
	c.Pending.Problems = sortedByTime(c.Pending.Problems, found.Problems, timeOfProblem)
	c.Pending.Edits = sortedByTime(c.Pending.Edits, found.Edits, timeOfEdit)

	return nil
}

// take removes the records up to the end of a window.
func (c *eventCursor) take(end int64) (k detectstate.Kubernetes) {
	k.Events, c.Pending.Events = splitAt(c.Pending.Events, end, timeOfEvent)
	k.Problems, c.Pending.Problems = splitAt(c.Pending.Problems, end, timeOfProblem)
	k.Edits, c.Pending.Edits = splitAt(c.Pending.Edits, end, timeOfEdit)

	return k
}

func timeOfEvent(e detectstate.Event) int64                  { return e.Time }
func timeOfProblem(r detectstate.Report[kube.Problem]) int64 { return r.Data.Time.UnixMilli() }

func timeOfEdit(r detectstate.Report[kube.Edit]) int64 { return r.Data.Time.UnixMilli() }

func sortedByTime[T any](a, b []T, timeOf func(T) int64) []T {
	all := slices.Concat(a, b)
	slices.SortStableFunc(all, func(a, b T) int { return cmp.Compare(timeOf(a), timeOf(b)) })

	return all
}

func splitAt[T any](sorted []T, end int64, timeOf func(T) int64) (due, later []T) {
	n, _ := slices.BinarySearchFunc(sorted, end+1, func(element T, at int64) int { return cmp.Compare(timeOf(element), at) })
	return sorted[:n:n], sorted[n:]
}

// listEvents adds the records of a range to out. It divides a range that has too many records for one response.
func listEvents(ctx context.Context, client EventsClient, r summary.Range, out *detectstate.Kubernetes) error {
	listed, err := client.ListKubernetesEvents(ctx, &evidencev1.ListKubernetesEventsRequest{Range: &evidencev1.Range{Start: r.Start, End: r.End}})
	if err != nil {
		return err
	}

	if listed.GetTruncated() && r.Duration() > minDividedRange {
		middle := (r.Start + r.End) / 2

		if err := listEvents(ctx, client, summary.Range{Start: r.Start, End: middle}, out); err != nil {
			return err
		}

		return listEvents(ctx, client, summary.Range{Start: middle, End: r.End}, out)
	}

	// The times in a record may be later than the record, because another clock has set them.
	end := time.UnixMilli(r.End)

	for _, e := range listed.GetEvents() {
		out.Events = append(out.Events, detectstate.Event{
			Time: min(e.GetTime(), r.End), Object: kube.Object{Kind: e.GetKind(), Namespace: e.GetNamespace(), Name: e.GetName()},
			Reason: e.GetReason(), Message: e.GetMessage(), Count: e.GetCount(),
		})
	}

	for _, report := range listed.GetProblems() {
		if p, err := kube.ParseProblem(report.GetData()); err == nil {
			p.Time = earlier(p.Time, end)
			out.Problems = append(out.Problems, detectstate.Report[kube.Problem]{Data: p, Cluster: report.GetCluster()})
		}
	}

	for _, report := range listed.GetEdits() {
		if e, err := kube.ParseEdit(report.GetData()); err == nil {
			e.Time = earlier(e.Time, end)
			out.Edits = append(out.Edits, detectstate.Report[kube.Edit]{Data: e, Cluster: report.GetCluster()})
		}
	}

	return nil
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}

	return a
}
