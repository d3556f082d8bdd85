package mcpapi

import (
	"cmp"
	"context"
	"path"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/changelist"
	"github.com/triflow/triflow/pkg/incidentreport"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// maxChanges lets typical lines fit into a result.
	maxChanges = 40
	// maxReportedChanges is the largest page of ListChanges.
	maxReportedChanges = 200
)

// changesScope prevents the conclusion that nothing changed.
const changesScope = "Restarts, Kubernetes edits and flag changes that were not reported are listed only near the latest incidents. Use diagnose for other times.\n"

type changesArguments struct {
	timeRange
	Service string `json:"service,omitempty" jsonschema:"Name of the changed service."`
}

func (a API) listChanges(ctx context.Context, in changesArguments) (string, error) {
	start, end, err := parseRange(in.Start, in.End, a.Now())
	if err != nil {
		return "", err
	}

	all, isPartial, err := a.readChanges(ctx, a.canonicalName(ctx, in.Service, end), start, end)
	if err != nil {
		return "", err
	}

	var changes []*diagnosisv1.Change
	for _, c := range all {
		if inRange(c.GetTime(), start, end) {
			changes = append(changes, c)
		}
	}

	var b strings.Builder
	b.WriteString(changesScope)
	if isPartial {
		b.WriteString("There are too many changes or versions to read. Select a service or a shorter range.\n")
	}
	if len(changes) == 0 {
		return b.String() + noResults, a.checkService(ctx, in.Service)
	}

	writeSection(&b, "Changes", changes, maxChanges, formatChange)
	return b.String(), nil
}

// readChanges returns the changes of a service, latest first. Some can be outside the range.
func (a API) readChanges(ctx context.Context, service string, start, end *timestamppb.Timestamp) (changes []*diagnosisv1.Change, isPartial bool, err error) {
	reported, err := a.Diagnosis.ListChanges(ctx, &diagnosisv1.ListChangesRequest{Service: service, StartTime: start, EndTime: end, PageSize: maxReportedChanges})
	if err != nil {
		return nil, false, err
	}

	incidents, err := a.Diagnosis.ListIncidents(ctx, &diagnosisv1.ListIncidentsRequest{StartTime: start, EndTime: end, PageSize: pageSize})
	if err != nil {
		return nil, false, err
	}

	// A time range would change the time at which a version is first seen.
	versions, err := a.Assembly.ListEntities(ctx, &assemblyv1.ListEntitiesRequest{
		Kind: assemblyv1.EntityKind_ENTITY_KIND_VERSION, Service: service, PageSize: maxEntities,
	})
	if err != nil {
		return nil, false, err
	}

	isPartial = reported.GetNextPageToken() != "" || versions.GetNextPageToken() != ""
	return changelist.Merge(service, reported.GetChanges(), incidents.GetIncidents(), versions.GetEntities()), isPartial, nil
}

// inRange reports whether t is in [start, end). A nil bound is open.
func inRange(t, start, end *timestamppb.Timestamp) bool {
	isEarly := start != nil && t.AsTime().Before(start.AsTime())
	isLate := end != nil && !t.AsTime().Before(end.AsTime())
	return !isEarly && !isLate
}

func formatChange(c *diagnosisv1.Change) string {
	var object string
	if o := c.GetObject(); o != nil {
		object = o.GetKind() + " " + path.Join(o.GetNamespace(), o.GetName())
	}

	var edits []string
	for _, f := range c.GetFields() {
		edits = append(edits, formatEdit(incidentreport.FieldName(f), f.GetBefore(), f.GetAfter()))
	}

	var others []string
	for _, e := range c.GetOtherEdits() {
		others = append(others, incidentreport.Object(e.GetObject()).String())
	}

	return incidentreport.FormatTime(c.GetTime()) + " kind=" + incidentreport.EnumWord(c.GetKind()) +
		field("service", cmp.Or(c.GetServiceId(), c.GetService())) + field("instance", c.GetInstance()) +
		field("version", c.GetVersion()) + field("previous_version", c.GetPreviousVersion()) +
		field("reason", c.GetReason()) + field("description", c.GetDescription()) +
		field("object", object) + field("fields", strings.Join(edits, "; ")) +
		field("other_objects", strings.Join(others, "; ")) + field("managed_by", incidentreport.Source(c.GetSource()).String()) +
		field("by", cmp.Or(c.GetActor(), c.GetManager())) + field("url", c.GetUrl())
}

func formatEdit(fieldPath, before, after string) string {
	return fieldPath + ": " + cmp.Or(before, "(absent)") + " -> " + cmp.Or(after, "(absent)")
}
