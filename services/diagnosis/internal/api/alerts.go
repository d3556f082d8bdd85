package api

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/alerts"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const maxLabels, maxLabelBytes = 64, 256

func (srv *server) ReceiveAlerts(ctx context.Context, in *diagnosisv1.ReceiveAlertsRequest) (*diagnosisv1.ReceiveAlertsResponse, error) {
	if in.GetVersion() != "4" {
		return nil, rpc.InvalidArgument("version", fmt.Sprintf(`must be "4", as in the webhook of Alertmanager, got %.20q`, in.GetVersion()))
	}

	var received []*diagnosisv1.Alert
	for i, e := range in.GetAlerts() {
		if e.GetStartsAt() == nil || checkTime(e.GetStartsAt()) != nil {
			return nil, rpc.InvalidArgument(fmt.Sprintf("alerts[%d].startsAt", i), "must be between the years 1970 and 2262")
		}
		// Alerts without a severity, such as Watchdog, always fire.
		if !strings.HasPrefix(e.GetLabels()["alertname"], "Triflow") && e.GetLabels()["severity"] != "none" {
			received = append(received, newAlert(e, srv.Now()))
		}
	}

	err := srv.Store.MergeAlerts(tenant.FromContext(ctx), received, func(stored, next *diagnosisv1.Alert) *diagnosisv1.Alert {
		if stored == nil {
			return proto.CloneOf(next)
		}

		merged := proto.CloneOf(stored)
		merged.EndTime = next.GetEndTime()
		return merged
	})
	if err != nil {
		return nil, writeError(err)
	}
	return new(diagnosisv1.ReceiveAlertsResponse), nil
}

func newAlert(e *diagnosisv1.ReceiveAlertsRequest_Entry, now time.Time) *diagnosisv1.Alert {
	clip := func(s string) string { return truncate.Valid(s, maxLabelBytes) }
	start := e.GetStartsAt().AsTime()
	labels := e.GetLabels()
	summary := e.GetAnnotations()["summary"]
	if summary == "" {
		summary = e.GetAnnotations()["description"]
	}

	a := &diagnosisv1.Alert{
		Id: id.New(start, crc32.ChecksumIEEE(fmt.Appendf(nil, "%q", labels))), Name: clip(labels["alertname"]), Labels: map[string]string{},
		Summary:   clip(summary),
		StartTime: e.GetStartsAt(), FocusTime: e.GetStartsAt(), Reason: "The diagnosis is pending.",
	}
	for _, name := range slices.Sorted(maps.Keys(labels))[:min(len(labels), maxLabels)] {
		a.Labels[clip(name)] = clip(labels[name])
	}

	if e.GetStatus() == "resolved" {
		a.EndTime = e.GetEndsAt()
	}
	if start.After(now) {
		a.FocusTime = timestamppb.New(now)
	}
	return a
}

func (srv *server) ListAlerts(ctx context.Context, in *diagnosisv1.ListAlertsRequest) (*diagnosisv1.ListAlertsResponse, error) {
	var violations rpc.Violations
	size, before := pagination.Parse(&violations, in, defaultPage, maxPage)
	if err := violations.Err(); err != nil {
		return nil, err
	}

	name := tenant.FromContext(ctx)
	view := srv.Store.View(name)
	page, next, err := srv.Store.ListAlerts(name, before, size, nil)
	if err != nil {
		return nil, writeError(err)
	}

	precedents := view.Precedents()
	for _, a := range page {
		if record, err := srv.Store.Get(name, alerts.MatchIncident(view, a)); err == nil {
			a.Diagnosis, a.Reason = summarize(record, precedents), ""
		} else if !errors.Is(err, store.ErrNotFound) {
			return nil, writeError(err)
		} else if a.GetDiagnosis() != nil {
			a.Diagnosis = report.Summary(a.GetDiagnosis())
		}
	}
	return &diagnosisv1.ListAlertsResponse{Alerts: page, NextPageToken: pagination.Encode(in, next)}, nil
}

// addAlerts adds the alerts that are attached to an incident to its timeline.
func (srv *server) addAlerts(name string, i *diagnosisv1.Incident) {
	view := srv.Store.View(name)
	attached, _, err := srv.Store.ListAlerts(name, "", store.MaxAlerts, func(a *diagnosisv1.Alert) bool {
		return (a.GetServiceId() == "" || slices.Contains(i.GetServiceIds(), a.GetServiceId())) && alerts.MatchIncident(view, a) == i.GetId()
	})
	if err != nil {
		report.Warn(i, "Alerts are missing from the timeline: "+err.Error()+".")
	}
	report.SetAlerts(i, attached)
}
