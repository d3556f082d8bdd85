package gateway

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// plansTimeout limits how long an unavailable remediation service delays a report.
const plansTimeout = 2 * time.Second

// reportConn completes the report of an incident with its latest plans.
type reportConn struct {
	grpc.ClientConnInterface
	remediation remediationv1.RemediationServiceClient
}

// Invoke implements grpc.ClientConnInterface.
func (c reportConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
	request, isRequest := in.(*diagnosisv1.GetIncidentReportRequest)
	report, isReport := out.(*diagnosisv1.GetIncidentReportResponse)
	if err != nil || !isRequest || !isReport {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, plansTimeout)
	defer cancel()

	plans, err := c.remediation.ListRemediations(ctx, &remediationv1.ListRemediationsRequest{IncidentId: request.GetId()})
	if err != nil {
		plans = &remediationv1.ListRemediationsResponse{NoPlanReason: "the plans could not be read: " + status.Convert(err).Message()}
	}

	report.Markdown += incidentreport.Plans(plans)
	return nil
}
