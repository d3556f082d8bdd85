package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/textfile"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/security/certificate"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/proto/gen/triflow/remediation/v1/remediationv1connect"
)

const requestTimeout = 10 * time.Second

// ClientFlags configures the connection to a running gateway.
type ClientFlags struct {
	Server    string `default:"http://127.0.0.1:8080" help:"URL of the gateway."`
	TokenFile string `type:"path" help:"File containing the bearer token, if the gateway requires authentication." placeholder:"FILE"`
	Tenant    string `help:"Tenant to act as. Defaults to the tenant of the token, or 'default'."`
	CAFile    string `name:"ca-file" type:"path" help:"PEM CA bundle for verifying the gateway. Defaults to the system roots." placeholder:"FILE"`
}

var errCannotConnect = errors.New("cannot connect")

// Validate rejects a server that is not an HTTP or HTTPS URL.
func (f ClientFlags) Validate() error {
	if !isHTTPURL(f.Server) {
		return fmt.Errorf("--server must be a URL such as http://127.0.0.1:8080, got %q", settings.URL(f.Server))
	}
	return nil
}

// isHTTPURL reports whether s is an HTTP or HTTPS URL with a host.
func isHTTPURL(s string) bool {
	u, err := url.Parse(s)
	if err != nil || u.Host == "" {
		return false
	}
	return u.Scheme == "http" || u.Scheme == "https"
}

// Client returns an HTTP client for ordinary requests.
func (f ClientFlags) Client() *http.Client {
	return &http.Client{Timeout: requestTimeout, Transport: f}
}

// RoundTrip implements http.RoundTripper using the configured token, tenant and CA bundle.
func (f ClientFlags) RoundTrip(r *http.Request) (*http.Response, error) {
	authorities, err := certificate.LoadCAPool(textfile.ReadUnchecked, f.CAFile)
	if err != nil {
		return nil, fmt.Errorf("ca-file: %w", err)
	}

	r = r.Clone(r.Context())
	if f.Tenant != "" {
		r.Header.Set(tenant.Header, f.Tenant)
	}
	if f.TokenFile != "" {
		token, err := textfile.Read(f.TokenFile)
		if err != nil {
			return nil, fmt.Errorf("token-file: %w", err)
		}
		r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}

	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, ForceAttemptHTTP2: true,
		TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: authorities},
	}
	resp, err := transport.RoundTrip(r)
	if dial := new(net.OpError); errors.As(err, &dial) && dial.Op == "dial" {
		return nil, fmt.Errorf("%w to %s: %w", errCannotConnect, r.URL.Host, dial.Err)
	}
	return resp, err
}

// analysisTimeout allows for requests that read hours of telemetry.
const analysisTimeout = 2 * time.Minute

// AnalysisClient returns an HTTP client with a longer timeout than Client.
func (f ClientFlags) AnalysisClient() *http.Client {
	return &http.Client{Timeout: analysisTimeout, Transport: f}
}

// TimestampOrNil returns nil for the zero time of an unset flag.
func TimestampOrNil(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}

// Diagnosis returns a client of the diagnosis API.
func (f ClientFlags) Diagnosis() diagnosisv1connect.DiagnosisServiceClient {
	return diagnosisv1connect.NewDiagnosisServiceClient(f.AnalysisClient(), f.Server)
}

// Remediation returns a client of the remediation API. It has the longer timeout because an approval
// checks the target of the plan.
func (f ClientFlags) Remediation() remediationv1connect.RemediationServiceClient {
	return remediationv1connect.NewRemediationServiceClient(f.AnalysisClient(), f.Server)
}

// ListPlans returns all plans in a state and of an incident. Zero values match all plans.
func (f ClientFlags) ListPlans(ctx context.Context, incidentID string, state remediationv1.RemediationState) (*remediationv1.ListRemediationsResponse, error) {
	req := &remediationv1.ListRemediationsRequest{IncidentId: incidentID, State: state, PageSize: 200}
	return AllPages(ctx, "plans", f.Remediation().ListRemediations, req, &req.PageToken)
}

// CompleteIncidentID is CompleteID for incidents.
func (f ClientFlags) CompleteIncidentID(ctx context.Context, id *string) error {
	return CompleteID(id, func() ([]*diagnosisv1.Incident, error) {
		req := &diagnosisv1.ListIncidentsRequest{PageSize: 200, View: diagnosisv1.ListView_LIST_VIEW_BASIC}
		all, err := AllPages(ctx, "incidents", f.Diagnosis().ListIncidents, req, &req.PageToken)
		return all.GetIncidents(), err
	})
}

// Assembly returns a client of the assembly API.
func (f ClientFlags) Assembly() assemblyv1connect.AssemblyServiceClient {
	return assemblyv1connect.NewAssemblyServiceClient(f.AnalysisClient(), f.Server)
}
