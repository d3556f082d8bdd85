package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incidentview"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/alerts"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

func (srv *server) ReceiveAlerts(ctx context.Context, in *diagnosisv1.ReceiveAlertsRequest) (*diagnosisv1.ReceiveAlertsResponse, error) {
	if in.GetVersion() != "4" && in.GetVersion() != "1" {
		return nil, rpc.InvalidArgument("version", fmt.Sprintf(`must be "4", as in the webhook of Alertmanager, or "1", as in the webhook of Grafana, got %.20q`, in.GetVersion()))
	}

	for i, e := range in.GetAlerts() {
		if e.GetStartsAt() == nil || checkTime(e.GetStartsAt()) != nil {
			return nil, rpc.InvalidArgument(fmt.Sprintf("alerts[%d].startsAt", i), "must be between the years 1970 and 2262")
		}
		if !alerts.IsFingerprint(e.GetFingerprint()) {
			return nil, rpc.InvalidArgument(fmt.Sprintf("alerts[%d].fingerprint", i), "must have at most 64 letters and digits")
		}
	}

	if err := srv.Store.MergeAlerts(tenant.FromContext(ctx), alerts.FromWebhook(in, srv.Now()), nil, alerts.Repeat); err != nil {
		return nil, writeError(err)
	}

	return new(diagnosisv1.ReceiveAlertsResponse), nil
}

func (srv *server) ListAlerts(ctx context.Context, in *diagnosisv1.ListAlertsRequest) (*diagnosisv1.ListAlertsResponse, error) {
	var violations rpc.Violations

	size, before := pagination.Parse(&violations, in, defaultPage, maxPage)
	violations.Check("analyzed_after", checkTime(in.GetAnalyzedAfter()))

	if _, known := diagnosisv1.AlertState_name[int32(in.GetState())]; !known {
		violations.Add("state", fmt.Sprintf("unknown AlertState %d", in.GetState()))
	}

	for _, label := range in.GetLabels() {
		name, value, hasValue := strings.Cut(label, "=")

		if isMatcher := strings.HasSuffix(name, "!") || strings.HasPrefix(value, "~"); isMatcher || !hasValue {
			violations.Add("labels", fmt.Sprintf("must have the form NAME=VALUE, without != or =~, got %.64q", label))
		}
	}

	if err := violations.Err(); err != nil {
		return nil, err
	}

	name := tenant.FromContext(ctx)

	// Each receiver polls for new analyses, and usually there are none.
	if after := in.GetAnalyzedAfter(); after != nil {
		last, err := srv.Store.LastAlertAnalysis(name)
		if err != nil {
			return nil, writeError(err)
		}
		if !last.After(after.AsTime()) {
			return new(diagnosisv1.ListAlertsResponse), nil
		}
	}

	view := srv.Store.View(name)

	page, next, err := srv.Store.ListAlerts(name, before, size, func(a *diagnosisv1.Alert) bool { return selectsAlert(in, a) })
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

		if in.GetFingerprint() != "" || in.GetId() != "" {
			if err := srv.addReport(name, a); err != nil {
				return nil, status.Error(codes.Internal, err.Error())
			}
		}
	}

	return &diagnosisv1.ListAlertsResponse{Alerts: page, NextPageToken: pagination.Encode(in, next)}, nil
}

func selectsAlert(in *diagnosisv1.ListAlertsRequest, a *diagnosisv1.Alert) bool {
	for _, label := range in.GetLabels() {
		if name, value, _ := strings.Cut(label, "="); a.GetLabels()[name] != value {
			return false
		}
	}

	wantsFiring := in.GetState() == diagnosisv1.AlertState_ALERT_STATE_FIRING

	switch {
	case in.GetId() != "" && in.GetId() != a.GetId():
		return false
	case in.GetFingerprint() != "" && in.GetFingerprint() != a.GetFingerprint():
		return false
	case in.GetState() != 0 && wantsFiring != (a.GetEndTime() == nil):
		return false
	case in.GetAnalyzedAfter() != nil && !a.GetAnalysisTime().AsTime().After(in.GetAnalyzedAfter().AsTime()):
		return false
	}

	return entity.MatchService(in.GetService(), a.GetServiceId()) && strings.Contains(strings.ToLower(a.GetName()), strings.ToLower(in.GetName()))
}

// addReport sets the report of an alert, if it has one.
func (srv *server) addReport(name string, a *diagnosisv1.Alert) error {
	r, err := srv.Store.AlertReport(name, a.GetReportId())
	if errors.Is(err, store.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}

	if a.GetEndTime() != nil {
		r.EndTime = r.GetLastTime()
	}

	r.View = incidentview.Build(r)
	r.Title = r.GetView().GetImpact().GetTitle()
	a.Report = r

	return nil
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
