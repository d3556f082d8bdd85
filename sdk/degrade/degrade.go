package degrade

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/triflow/triflow/sdk/pressure"
)

// Flags selects the span details to remove. The zero value removes nothing.
type Flags uint32

// Flags in the order in which backpressure enables them.
const (
	Values Flags = 1 << iota
	Events
	Links
)

const (
	allFlags = Values | Events | Links
	maxLevel = 3
)

// DefaultMaxString is the default for WithMaxString.
const DefaultMaxString = 1024 // bytes

// minString protects IDs and the processor's sequence attributes.
const minString = 64 // bytes

// Option configures an Exporter.
type Option func(*Exporter)

// WithKeys lists attributes that Values replaces with their size regardless of length.
func WithKeys(keys ...attribute.Key) Option {
	return func(e *Exporter) {
		for _, k := range keys {
			e.keys[k] = true
		}
	}
}

// WithMaxString sets the length above which Values replaces a string with its size.
func WithMaxString(bytes int) Option { return func(e *Exporter) { e.maxString = bytes } }

// Exporter is a SpanExporter that removes detail from spans. It is safe for concurrent use.
type Exporter struct {
	next      sdktrace.SpanExporter
	keys      map[attribute.Key]bool // read-only after New
	maxString int                    // bytes

	manual  atomic.Uint32 // flags passed to Set
	level   atomic.Int32  // 0 to maxLevel; written only by step, which is serialized
	monitor atomic.Pointer[pressure.Monitor]
}

var _ sdktrace.SpanExporter = (*Exporter)(nil)

// New returns an exporter that wraps next. The error lists all invalid arguments.
func New(next sdktrace.SpanExporter, opts ...Option) (*Exporter, error) {
	e := &Exporter{next: next, keys: map[attribute.Key]bool{}, maxString: DefaultMaxString}
	for _, set := range opts {
		set(e)
	}
	var errs []error
	if next == nil {
		errs = append(errs, errors.New("exporter must not be nil"))
	}
	if e.maxString < minString {
		errs = append(errs, fmt.Errorf("max string length must be at least %d bytes, got %d", minString, e.maxString))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return e, nil
}

// Set enables the flags regardless of backpressure, replacing those of any earlier call.
func (e *Exporter) Set(f Flags) { e.manual.Store(uint32(f & allFlags)) }

// AdaptTo adjusts the degradation level at most once per interval based on source, such as
// Processor.Pressure. It replaces any previous source. source must not block.
func (e *Exporter) AdaptTo(source func() pressure.Reading, interval time.Duration) {
	e.monitor.Store(pressure.NewMonitor(source, interval, time.Now))
}

// Flags returns the active flags.
func (e *Exporter) Flags() Flags {
	levelFlags := Flags(1)<<e.level.Load() - 1 // one more flag per level
	return Flags(e.manual.Load()) | levelFlags
}

func (e *Exporter) step(v pressure.Action) {
	switch v {
	case pressure.Reduce:
		e.level.Store(min(e.level.Load()+1, maxLevel))
	case pressure.Recover:
		e.level.Store(max(e.level.Load()-1, 0))
	}
}

// ExportSpans forwards the spans with the active flags applied. It does not modify its input.
func (e *Exporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	if f := e.monitor.Load(); f != nil {
		f.Step(e.step)
	}

	flags := e.Flags()
	if flags == 0 {
		return e.next.ExportSpans(ctx, spans)
	}

	reduced := make([]sdktrace.ReadOnlySpan, len(spans))
	for i, s := range spans {
		reduced[i] = e.degrade(s, flags)
	}
	return e.next.ExportSpans(ctx, reduced)
}

// Shutdown shuts down the wrapped exporter.
func (e *Exporter) Shutdown(ctx context.Context) error { return e.next.Shutdown(ctx) }
