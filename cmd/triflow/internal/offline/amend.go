package offline

import (
	"context"
	"net/http"
	"slices"

	"connectrpc.com/connect"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
)

// Limitations describes the defects of the input that the services cannot know.
type Limitations struct {
	// Warnings has those that the command prints, such as signs of a biased sample.
	Warnings []string
	// UnreadSignals is Input.UnreadSignals.
	UnreadSignals []string
}

// amend handles the methods whose responses would mislead without l. It forwards their requests to the gateway.
func (l Limitations) amend(mux *http.ServeMux, client *http.Client) {
	diagnosis := diagnosisv1connect.NewDiagnosisServiceClient(client, GatewayURL)
	assembly := assemblyv1connect.NewAssemblyServiceClient(client, GatewayURL)

	forward(mux, diagnosisv1connect.DiagnosisServiceGetIncidentProcedure, diagnosis.GetIncident, func(r *diagnosisv1.GetIncidentResponse) {
		l.addWarnings(r.GetIncident())
	})
	forward(mux, diagnosisv1connect.DiagnosisServiceDiagnoseProcedure, diagnosis.Diagnose, func(r *diagnosisv1.DiagnoseResponse) {
		l.addWarnings(r.GetDiagnosis())
	})
	forward(mux, assemblyv1connect.AssemblyServiceCheckInstrumentationProcedure, assembly.CheckInstrumentation, l.removeGaps)
}

func (l Limitations) addWarnings(i *diagnosisv1.Incident) {
	if i == nil {
		return
	}

	for _, warning := range l.Warnings {
		i.Warnings = append(i.Warnings, "Input: "+warning)
	}
}

// removeGaps removes the advice to send a signal that was not read. Its rule has the name of the signal.
func (l Limitations) removeGaps(r *assemblyv1.CheckInstrumentationResponse) {
	isUnread := func(gap *assemblyv1.InstrumentationGap) bool { return slices.Contains(l.UnreadSignals, gap.GetRule()) }

	r.Gaps = slices.DeleteFunc(r.Gaps, isUnread)
	for _, s := range r.GetServices() {
		s.Gaps = slices.DeleteFunc(s.Gaps, isUnread)
	}
}

// forward handles a procedure by calling a method and editing its response.
func forward[In, Out any](mux *http.ServeMux, procedure string, method func(context.Context, *connect.Request[In]) (*connect.Response[Out], error), edit func(*Out)) {
	mux.Handle(procedure, connect.NewUnaryHandlerSimple(procedure, func(ctx context.Context, in *In) (*Out, error) {
		resp, err := method(ctx, connect.NewRequest(in))
		if err != nil {
			return nil, err
		}

		edit(resp.Msg)

		return resp.Msg, nil
	}))
}
