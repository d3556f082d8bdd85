// Package clocks corrects span timestamps for clock skew between hosts.
//
// Timestamps change only if an offset's bounds exclude zero, so that estimation error does not
// distort traces from synchronized hosts.
package clocks

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/skew"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// Trace associates spans with hosts.
type Trace struct {
	// Spans and Tree have uncorrected timestamps.
	Spans []tree.Span
	Tree  *tree.Tree
	// Host returns the host that ran a span.
	Host func(span int32) []byte
}

// maxHost is the length in bytes at which host names are truncated.
const maxHost = 256

// Host identifies a resource's host by OpenTelemetry semantic conventions. The result may alias
// request.
func Host(request *otlp.Traces, resource int32) []byte {
	for _, key := range [...]string{"host.id", "host.name", "k8s.node.name", "service.instance.id", "service.name"} {
		if value, ok := request.ResourceAttr(resource, key); ok {
			if name, _ := value.Bytes(); len(name) > 0 {
				return name[:min(len(name), maxHost)]
			}
		}
	}
	return []byte(request.Service(resource))
}

// HostName returns a span's host as valid UTF-8.
func (t *Trace) HostName(span int32) string { return strings.ToValidUTF8(string(t.Host(span)), "") }

// Clocks maps the hosts of a trace to their offsets from its reference host.
type Clocks map[string]skew.Offset

// between returns the offset of span i's clock from its parent's or, without one, from the
// reference.
func (c Clocks) between(t *Trace, parent, i int32) skew.Offset {
	if parent == tree.None {
		return c[t.HostName(i)]
	}

	parentHost, host := t.HostName(parent), t.HostName(i)
	if parentHost == host {
		return skew.Zero()
	}
	return c[parentHost].Negate().Add(c[host])
}

// ExplainsEarlyStart reports whether skew can account for span i starting before its parent.
func (c Clocks) ExplainsEarlyStart(t *Trace, i int32) bool {
	parent := t.Tree.Parent[i]
	o := c.between(t, parent, i)
	return o.Status == skew.Known && int64(t.Tree.Spans[i].Start-t.Tree.Spans[parent].Start) >= int64(o.Lower)
}

// Merge adds another trace's hosts to c, converting offsets through the shared host with the
// tightest bounds. It returns c.
func (c Clocks) Merge(other Clocks) Clocks {
	var from skew.Offset
	for shared, o := range other {
		combined := c[shared].Add(o.Negate())
		if combined.Status == skew.Known && (from.Status != skew.Known || combined.Upper-combined.Lower < from.Upper-from.Lower) {
			from = combined
		}
	}

	for host, o := range other {
		if _, ok := c[host]; !ok {
			c[host] = from.Add(o)
		}
	}
	return c
}

// HasSkew reports whether the bounds of any offset exclude zero.
func (c Clocks) HasSkew() bool {
	for _, o := range c {
		if o.ExcludesZero() {
			return true
		}
	}
	return false
}

// Align returns a tree with corrected timestamps, or t.Tree if there is no skew. guessed lists the
// server spans that were moved without a known offset.
func (c Clocks) Align(t *Trace) (aligned *tree.Tree, guessed []int32) {
	if !c.HasSkew() {
		return t.Tree, nil
	}

	clocks := c.Order(t)
	o := order.WithClocks(t.Tree, nil, clocks)
	for _, m := range o.Moved {
		if clocks[m.Span].Uncertainty == order.Unbounded {
			guessed = append(guessed, m.Span)
		}
	}

	spans := slices.Clone(t.Spans)
	for i := range spans {
		by := o.Shift(int32(i))
		spans[i].Start, spans[i].End = shifted(spans[i].Start, by), shifted(spans[i].End, by)
	}
	return new(tree.Builder).Build(spans), guessed
}

// shifted adds an offset to a Unix timestamp, saturating on overflow and leaving 0 unset.
func shifted(at uint64, by time.Duration) uint64 {
	switch {
	case at == 0:
		return 0
	case by < 0:
		return max(at, uint64(-by)+1) - uint64(-by)
	}
	return min(at, math.MaxUint64-uint64(by)) + uint64(by)
}

// Order returns per-span offsets for order.WithClocks.
func (c Clocks) Order(t *Trace) []order.Clock {
	all := make([]order.Clock, len(t.Spans))
	for i, parent := range t.Tree.Parent {
		o := c.between(t, parent, int32(i))
		all[i].Ahead, all[i].Uncertainty = o.Midpoint()
		if o.Status != skew.Known || o.Guessed {
			all[i].Uncertainty = order.Unbounded
		}
	}
	return all
}
