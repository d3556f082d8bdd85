package mcpapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rpc"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// maxServices and maxSectionLines let typical lines fit into a result.
const maxServices, maxSectionLines = 80, 15

// statsRange holds the time arguments of service statistics.
type statsRange struct {
	Start string `json:"start,omitempty" jsonschema:"Start of the time range, in RFC 3339 format or such as now-10m. Defaults to 1 minute before the end."`
	End   string `json:"end,omitempty" jsonschema:"In the format of start. Defaults to now, or to the latest telemetry if that is older than an hour."`
}

// listedFor is the time for which ListServices lists a service after its latest span.
const listedFor = time.Hour

// parseStatsRange is like parseRange. If both times are empty and all telemetry is old, as in a recording, the range ends with
// that telemetry, and note says so.
func (a API) parseStatsRange(ctx context.Context, in statsRange) (start, end *timestamppb.Timestamp, note string, err error) {
	start, end, err = parseRange(in.Start, in.End, a.Now())
	if start != nil || end != nil || err != nil {
		return start, end, "", err
	}

	// A failed lookup leaves the default range.
	services, _ := a.Assembly.ListEntities(ctx, &assemblyv1.ListEntitiesRequest{Kind: assemblyv1.EntityKind_ENTITY_KIND_SERVICE, PageSize: maxEntities})

	for _, e := range services.GetEntities() {
		if e.GetLastSeenTime().AsTime().After(end.AsTime()) {
			end = e.GetLastSeenTime()
		}
	}

	if end == nil || a.Now().Sub(end.AsTime()) < listedFor {
		return nil, nil, "", nil
	}

	return nil, end, "The statistics end with the latest telemetry, at " + incidentreport.FormatTime(end) + ".\n", nil
}

func (a API) listServices(ctx context.Context, in statsRange) (string, error) {
	start, end, note, err := a.parseStatsRange(ctx, in)
	if err != nil {
		return "", err
	}

	out, err := a.Assembly.ListServices(ctx, &assemblyv1.ListServicesRequest{StartTime: start, EndTime: end})
	if err != nil {
		return "", err
	}

	var b strings.Builder
	writeSection(&b, "Services", byErrors(out.GetServices()), maxServices, formatService)
	return note + cmp.Or(b.String(), noResults), nil
}

type serviceArguments struct {
	statsRange
	Service string `json:"service" jsonschema:"Name of a service or dependency, or its ID as in list_services if several have the name."`
}

func (a API) getService(ctx context.Context, in serviceArguments) (string, error) {
	if in.Service == "" {
		return "", rpc.InvalidArgument("service", "must not be empty")
	}

	start, end, note, err := a.parseStatsRange(ctx, in.statsRange)
	if err != nil {
		return "", err
	}

	in.Service = a.canonicalName(ctx, in.Service, end)

	out, err := a.Assembly.GetService(ctx, &assemblyv1.GetServiceRequest{Service: in.Service, StartTime: start, EndTime: end})
	if status.Code(err) == codes.NotFound {
		return "The service has no telemetry in the time range.", a.checkService(ctx, in.Service)
	}
	if err != nil {
		return "", err
	}

	var b strings.Builder
	fmt.Fprintln(&b, formatService(out.GetService()))
	writeSection(&b, "Operations", byErrors(out.GetOperations()), maxSectionLines, func(o *assemblyv1.Operation) string {
		if o.GetWaitsByDesign() {
			return formatRed(o.GetName(), o.GetRed()) + " (waits by design)"
		}
		return formatRed(o.GetName(), o.GetRed())
	})
	writeSection(&b, "Callers", byErrors(out.GetCallers()), maxSectionLines, func(e *assemblyv1.Edge) string {
		return formatRed(e.GetClientId(), e.GetRed())
	})
	writeSection(&b, "Dependencies", byErrors(out.GetCallees()), maxSectionLines, func(e *assemblyv1.Edge) string {
		return formatRed(e.GetServerId(), e.GetRed())
	})
	writeSection(&b, "Versions", byErrors(out.GetVersions()), maxSectionLines, func(v *assemblyv1.ServiceVersion) string {
		return formatRed(cmp.Or(v.GetVersion(), "unknown"), v.GetRed())
	})
	writeSection(&b, "Instances", byErrors(out.GetInstances()), maxSectionLines, func(i *assemblyv1.ServiceInstance) string {
		return formatRed(cmp.Or(i.GetId(), "unknown"), i.GetRed()) + field("version", i.GetVersion())
	})
	return note + b.String(), nil
}

// byErrors sorts items in place by errors and then by requests, most first.
func byErrors[T interface{ GetRed() *assemblyv1.Red }](items []T) []T {
	slices.SortStableFunc(items, func(a, b T) int {
		if c := cmp.Compare(b.GetRed().GetErrors(), a.GetRed().GetErrors()); c != 0 {
			return c
		}
		return cmp.Compare(b.GetRed().GetRequests(), a.GetRed().GetRequests())
	})
	return items
}

func formatService(s *assemblyv1.Service) string {
	text := formatRed(s.GetId(), s.GetRed())
	if s.GetKind() != assemblyv1.NodeKind_NODE_KIND_SERVICE {
		text += " kind=" + incidentreport.EnumWord(s.GetKind())
	}
	if s.GetRed().GetRequests() == 0 && s.GetLastSeenTime() != nil {
		text += " last_seen=" + incidentreport.FormatTime(s.GetLastSeenTime())
	}
	return text
}

// formatRed returns a name with its rate, errors and duration.
func formatRed(name string, r *assemblyv1.Red) string {
	if r == nil {
		return quote(name) + " (no traces)"
	}

	text := fmt.Sprintf("%s requests=%d", quote(name), r.GetRequests())
	if r.GetRequests() == 0 {
		return text
	}

	text += fmt.Sprintf(" rate=%s/s errors=%d", formatNumber(r.GetRate()), r.GetErrors())
	if r.GetErrors() > 0 {
		text += fmt.Sprintf(" (%.3g%%)", 100*r.GetErrorRatio())
	}
	if r.GetP50() != nil {
		text += " p50=" + formatMillis(r.GetP50().AsDuration()) + " p99=" + formatMillis(r.GetP99().AsDuration())
	}
	return text
}

func formatMillis(d time.Duration) string {
	return formatNumber(float64(d)/float64(time.Millisecond)) + "ms"
}
