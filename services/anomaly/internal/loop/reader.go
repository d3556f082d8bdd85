package loop

import (
	"context"
	"fmt"
	"maps"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/summary"
)

// reader converts the stored telemetry of one tenant to windows. It is not safe for concurrent use.
type reader struct {
	store   *metricstore.Store
	decoder summary.Decoder
	// read has the latest flush that has been read of each recent source.
	read map[source]uint64

	points   pointReader
	settings *detect.Settings
}

// marks is the part of a reader that keeps rows and points from being judged again after a restart.
type marks struct {
	// Rows has the sources that were read before their window, and Points the result of pointReader.marks.
	Rows   []rowMark
	Points map[uint64]int64
}

// rowMark is an element of reader.read.
type rowMark struct {
	Window           int64
	Writer, Sequence uint64
}

func newReader(store *metricstore.Store, m marks) reader {
	r := reader{store: store, read: map[source]uint64{}, points: pointReader{restored: m.Points}}
	for _, row := range m.Rows {
		r.read[source{row.Window, row.Writer}] = row.Sequence
	}

	return r
}

// marks returns the marks of a reader that has read the windows up to a time.
func (r *reader) marks(judged int64) marks {
	m := marks{Points: r.points.marks()}

	for s, sequence := range r.read {
		if s.window > judged {
			m.Rows = append(m.Rows, rowMark{Window: s.window, Writer: s.writer, Sequence: sequence})
		}
	}

	return m
}

// readOutOfOrder adds the unread rows of some sources to the next window.
func (r *reader) readOutOfOrder(ctx context.Context, sources map[source]arrival) error {
	if len(sources) == 0 {
		return nil
	}

	return r.scan(ctx, windowsOf(sources), func(s source, b summary.Block) (bool, error) {
		first, isListed := sources[s]
		return isListed && b.Sequence >= first.sequence, nil
	})
}

// readWindows adds the rows of a range to the windows that have its other telemetry, and calls judge for each window, in order.
func (r *reader) readWindows(ctx context.Context, period summary.Range, windows map[int64]*detect.Window, judge func(*detect.Window) error) error {
	current := period.Start + stepMillis

	// finish judges the windows before a time.
	finish := func(until int64) error {
		for ; current < until; current += stepMillis {
			w := windows[current]
			if w == nil {
				w = &detect.Window{End: current}
			}

			if w.Samples = r.decoder.Take(); len(w.Samples)+len(w.Senders)+len(w.Points) == 0 {
				continue
			}
			if err := judge(w); err != nil {
				return err
			}

			delete(windows, current)
		}

		return nil
	}

	err := r.scan(ctx, summary.Ranges{period}, func(s source, _ summary.Block) (bool, error) { return true, finish(s.window) })
	if err != nil {
		return err
	}

	maps.DeleteFunc(r.read, func(s source, _ uint64) bool { return s.window < period.End-eventtime.MaxLateness.Milliseconds() })

	return finish(period.End + stepMillis)
}

// scan decodes the blocks in some ranges that it has not read, and for which accept is true.
func (r *reader) scan(ctx context.Context, ranges summary.Ranges, accept func(source, summary.Block) (bool, error)) error {
	// One flush may have several blocks for a source, so the marks change only after the scan.
	latest := map[source]uint64{}
	defer maps.Copy(r.read, latest)

	return r.store.ScanSummaries(ctx, ranges, func(writer uint64, b summary.Block) error {
		s := source{b.Window, writer}

		if b.Window != 0 {
			if isAccepted, err := accept(s, b); err != nil || !isAccepted || b.Sequence <= r.read[s] {
				return err
			}

			latest[s] = b.Sequence
		}

		r.decoder.Add(writer, b)

		return nil
	})
}

// readSenders returns the windows of a range in which any resource has sent a signal, by their end.
func (r *reader) readSenders(ctx context.Context, period summary.Range) (map[int64]*detect.Window, error) {
	all, err := r.store.ReadSenders(ctx, period, eventtime.Step)
	if err != nil {
		return nil, fmt.Errorf("read senders: %w", err)
	}

	// A sender is large, so each list is allocated once.
	sizes := map[int64]int{}

	for _, stored := range all {
		for _, end := range stored.Windows {
			sizes[end]++
		}
	}

	windows := map[int64]*detect.Window{}
	for end, size := range sizes {
		windows[end] = &detect.Window{End: end, Senders: make([]identity.Sender, 0, size)}
	}

	values := map[string]string{}

	for _, stored := range all {
		clear(values)
		stored.Labels.Range(func(l labels.Label) { values[l.Name] = l.Value })

		var s identity.Sender

		s.Resource, s.Signal = entity.FromLabels(values)

		for _, end := range stored.Windows {
			windows[end].Senders = append(windows[end].Senders, s)
		}
	}

	return windows, nil
}
