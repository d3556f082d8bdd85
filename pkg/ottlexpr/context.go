package ottlexpr

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/open-telemetry/opentelemetry-collector-contrib/pkg/ottl"
	"github.com/open-telemetry/opentelemetry-collector-contrib/pkg/ottl/contexts/ottldatapoint"
	"github.com/open-telemetry/opentelemetry-collector-contrib/pkg/ottl/contexts/ottllog"
	"github.com/open-telemetry/opentelemetry-collector-contrib/pkg/ottl/contexts/ottlmetric"
	"github.com/open-telemetry/opentelemetry-collector-contrib/pkg/ottl/contexts/ottlresource"
	"github.com/open-telemetry/opentelemetry-collector-contrib/pkg/ottl/contexts/ottlscope"
	"github.com/open-telemetry/opentelemetry-collector-contrib/pkg/ottl/contexts/ottlspan"
	"github.com/open-telemetry/opentelemetry-collector-contrib/pkg/ottl/contexts/ottlspanevent"
	"github.com/open-telemetry/opentelemetry-collector-contrib/pkg/ottl/ottlfuncs"
	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/ptrace"
)

// Names of contexts. All except Variables are those of the Collector.
const (
	Resource  = "resource"
	Scope     = "scope"
	Span      = "span"
	SpanEvent = "spanevent"
	Log       = "log"
	Metric    = "metric"
	DataPoint = "datapoint"
	Variables = "variables"
)

// ResourceGroup is a ResourceSpans, ResourceLogs or ResourceMetrics.
type ResourceGroup interface {
	ottl.SchemaURLItem
	Resource() pcommon.Resource
}

// ScopeGroup is a ScopeSpans, ScopeLogs or ScopeMetrics.
type ScopeGroup interface {
	ottl.SchemaURLItem
	Scope() pcommon.InstrumentationScope
}

// Item is the input of a Program. It needs only the fields of the program's context.
type Item struct {
	Resource ResourceGroup
	Scope    ScopeGroup
	Metric   pmetric.Metric
	// Data is a span, log record or data point, and SizeBytes is its encoded size.
	Data      interface{ Attributes() pcommon.Map }
	SizeBytes int
	Event     ptrace.SpanEvent
	// Variables maps dotted paths to scalars and string slices.
	Variables map[string]any
}

func (it *Item) totalSize() int {
	if it.Resource == nil {
		return sizeOf(it.Variables, 0)
	}
	return it.SizeBytes + sizeOf(it.Resource.Resource().Attributes(), 0) + sizeOf(it.Scope.Scope().Attributes(), 0)
}

func (c compiler) compile(name string) (runFunc, error) {
	switch name {
	case Resource:
		return compileFor(c, ottlresource.NewParser, ottlresource.EnablePathContextNames(), func(it *Item) *ottlresource.TransformContext {
			return ottlresource.NewTransformContext(it.Resource.Resource(), it.Resource)
		})
	case Scope:
		return compileFor(c, ottlscope.NewParser, ottlscope.EnablePathContextNames(), func(it *Item) *ottlscope.TransformContext {
			return ottlscope.NewTransformContext(it.Scope.Scope(), it.Resource.Resource(), it.Scope, it.Resource)
		})
	case Span:
		return compileFor(c, ottlspan.NewParser, ottlspan.EnablePathContextNames(), func(it *Item) *ottlspan.TransformContext {
			return ottlspan.NewTransformContext(it.Resource.(ptrace.ResourceSpans), it.Scope.(ptrace.ScopeSpans), it.Data.(ptrace.Span))
		}, ottlfuncs.NewIsRootSpanFactory())
	case SpanEvent:
		return compileFor(c, ottlspanevent.NewParser, ottlspanevent.EnablePathContextNames(), func(it *Item) *ottlspanevent.TransformContext {
			return ottlspanevent.NewTransformContext(it.Resource.(ptrace.ResourceSpans), it.Scope.(ptrace.ScopeSpans), it.Data.(ptrace.Span), it.Event)
		})
	case Log:
		return compileFor(c, ottllog.NewParser, ottllog.EnablePathContextNames(), func(it *Item) *ottllog.TransformContext {
			return ottllog.NewTransformContext(it.Resource.(plog.ResourceLogs), it.Scope.(plog.ScopeLogs), it.Data.(plog.LogRecord))
		})
	case Metric:
		return compileFor(c, ottlmetric.NewParser, ottlmetric.EnablePathContextNames(), func(it *Item) *ottlmetric.TransformContext {
			return ottlmetric.NewTransformContext(it.Resource.(pmetric.ResourceMetrics), it.Scope.(pmetric.ScopeMetrics), it.Metric)
		})
	case DataPoint:
		return compileFor(c, ottldatapoint.NewParser, ottldatapoint.EnablePathContextNames(), func(it *Item) *ottldatapoint.TransformContext {
			return ottldatapoint.NewTransformContext(it.Resource.(pmetric.ResourceMetrics), it.Scope.(pmetric.ScopeMetrics), it.Metric, it.Data)
		})
	case Variables:
		return compileFor(c, c.newVariablesParser, nil, func(it *Item) *variables { return &variables{it.Variables} })
	}
	return nil, fmt.Errorf("unknown context %q", name)
}

// variables is the transform context of Variables.
type variables struct{ values map[string]any }

func (*variables) Close() {}

func (c compiler) newVariablesParser(
	functions map[string]ottl.Factory[*variables], settings component.TelemetrySettings, _ ...ottl.Option[*variables],
) (ottl.Parser[*variables], error) {
	return ottl.NewParser(functions, c.parseVariable, settings)
}

func (c compiler) parseVariable(path ottl.Path[*variables]) (ottl.GetSetter[*variables], error) {
	name := path.Name()
	for path.Next() != nil {
		path = path.Next()
		name += "." + path.Name()
	}

	example, known := c.Variables[name]
	if !known {
		return nil, fmt.Errorf("unknown path %q, want one of %v", name, slices.Sorted(maps.Keys(c.Variables)))
	}
	var index *int64
	if _, isList := example.([]string); isList && path.Keys() != nil {
		var err error
		index, err = path.Keys()[0].Int(context.Background(), nil)
		if err != nil || index == nil || len(path.Keys()) > 1 {
			return nil, fmt.Errorf("the index of %s must be one integer", name)
		}
	}
	return ottl.StandardGetSetter[*variables]{Getter: func(_ context.Context, v *variables) (any, error) {
		list, isList := v.values[name].([]string)
		switch {
		case !isList:
			return v.values[name], nil
		case index == nil: // a list literal is equal only to a []any
			elements := make([]any, len(list))
			for i, element := range list {
				elements[i] = element
			}
			return elements, nil
		case *index < 0 || *index >= int64(len(list)):
			return nil, fmt.Errorf("index out of bounds: %s[%d]", name, *index)
		}
		return list[*index], nil
	}}, nil
}
