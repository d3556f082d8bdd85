package naming

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

const (
	payment = "payment,namespace=shop"
	alias   = diagnosisv1.IdentityLinkKind_IDENTITY_LINK_KIND_ALIAS
)

// backend has the entities of the default tenant, and accepts every other call.
type backend struct {
	grpc.ClientConnInterface
	services []string
	err      error
	now      time.Time
}

func (b *backend) Invoke(ctx context.Context, _ string, _, out any, _ ...grpc.CallOption) error {
	if tenant.FromContext(ctx) != tenant.Default {
		return nil
	}

	switch out := out.(type) {
	case *assemblyv1.ListNamesResponse:
		out.ServiceIds = slices.Clone(b.services)
		out.Namespaces = []*assemblyv1.KubernetesNamespace{{Name: "billing", ServiceIds: []string{payment}}}

		return b.err
	case *diagnosisv1.ListIdentitiesResponse:
		out.Identities = []*diagnosisv1.Identity{{Id: "redis@cache", Aliases: []*diagnosisv1.Relation{{Name: "redis-exporter"}}}}
		out.Links = []*diagnosisv1.IdentityLink{{Kind: alias, From: "bank.example", To: payment}}
	}

	return nil
}

func newConn() (*backend, Conn) {
	b := &backend{services: []string{payment, "redis-exporter"}, now: time.Unix(1e9, 0)}
	directories := NewDirectories(assemblyv1.NewAssemblyServiceClient(b), diagnosisv1.NewDiagnosisServiceClient(b), func() time.Time { return b.now })

	return b, Conn{ClientConnInterface: b, Directories: directories}
}

// filter returns the name that the logs service receives for a text.
func filter(ctx context.Context, t *testing.T, c Conn, text string) string {
	in := &logsv1.SearchLogsRequest{Service: text}
	require.NoError(t, c.Invoke(ctx, "", in, nil))

	return in.GetService()
}

func TestFiltersAreResolved(t *testing.T) {
	_, c := newConn()

	for text, want := range map[string]string{
		"Payment": "payment", "payment (shop)": payment, "bank.example": payment, "paymnet": "paymnet",
		"redis-exporter": "redis-exporter", // its logs have this name
	} {
		require.Equal(t, want, filter(t.Context(), t, c, text))
	}

	require.Equal(t, "Payment", filter(tenant.NewContext(t.Context(), "other"), t, c, "Payment"))
}

func TestNewServiceIsNotMistakenForAnotherLetterCase(t *testing.T) {
	b, c := newConn()
	require.Equal(t, "payment", filter(t.Context(), t, c, "Payment"))

	b.services = append(b.services, "Payment")
	b.now = b.now.Add(lifetime)
	require.Equal(t, "Payment", filter(t.Context(), t, c, "Payment"))
}

func TestRequestsPassWhileEntitiesAreUnavailable(t *testing.T) {
	b, c := newConn()
	b.err = errors.New("assembly is down")

	require.Equal(t, "Payment", filter(t.Context(), t, c, "Payment"))

	_, err := Server{Directories: c.Directories}.ResolveName(t.Context(), &gatewayv1.ResolveNameRequest{Text: "Payment"})
	require.ErrorContains(t, err, "assembly is down")
}

func TestMuteNamesTheCauseOfIncidents(t *testing.T) {
	_, c := newConn()

	for text, want := range map[string]string{"PAYMENT": "payment", "redis-exporter": "redis@cache", "search": "search"} {
		in := &diagnosisv1.CreateMuteRequest{Service: text}
		require.NoError(t, c.Invoke(t.Context(), "", in, nil))
		require.Equal(t, want, in.GetService())
	}

	require.ErrorContains(t, c.Invoke(t.Context(), "", &diagnosisv1.CreateMuteRequest{Service: "paymnet"}, nil), `did you mean "payment"?`)
	require.NoError(t, c.Invoke(t.Context(), "", &diagnosisv1.CreateMuteRequest{Service: "paymnet", AllowUnknown: true}, nil))
}

func TestMuteScopeIsResolvedAndChecked(t *testing.T) {
	b, c := newConn()
	b.services = append(b.services, "cart,namespace=shop,environment=prod", "search,environment=staging")

	in := &diagnosisv1.CreateMuteRequest{Namespace: "Shop", Environment: " PROD"}
	require.NoError(t, c.Invoke(t.Context(), "", in, nil))
	require.Equal(t, "shop prod", in.GetNamespace()+" "+in.GetEnvironment())

	for want, in := range map[string]*diagnosisv1.CreateMuteRequest{
		`did you mean "prod"?`:                 {Environment: "prodd"},
		`did you mean "billing"?`:              {Namespace: "biling"},
		`must be empty or "prod"`:              {Service: "cart (shop, prod)", Environment: "staging", AllowUnknown: true},
		"environment: does not occur together": {Service: "cart", Environment: "staging"},
		"namespace: does not occur together":   {Service: "cart", Namespace: "billing"},
	} {
		require.ErrorContains(t, c.Invoke(t.Context(), "", in, nil), want)
	}

	for _, in := range []*diagnosisv1.CreateMuteRequest{
		{Service: "payment", Namespace: "billing", Environment: "prod"},
		{Service: "cart", Environment: "staging", AllowUnknown: true},
		{Environment: "canary"},
	} {
		require.NoError(t, c.Invoke(t.Context(), "", in, nil))
	}

	server := Server{Directories: c.Directories}

	for namespace, want := range map[string]bool{"Shop": true, "shop": false, "billing": false} {
		out, err := server.ResolveName(t.Context(), &gatewayv1.ResolveNameRequest{Namespace: namespace})
		require.NoError(t, err)
		require.Equal(t, want, out.GetMatchesNothing(), namespace)
	}
}

func TestLinkNeedsTwoEntities(t *testing.T) {
	_, c := newConn()

	create := func(from, to string) error {
		return c.Invoke(t.Context(), "", &diagnosisv1.CreateIdentityLinkRequest{Link: &diagnosisv1.IdentityLink{Kind: alias, From: from, To: to}}, nil)
	}

	require.NoError(t, create("bank.example", "payment (shop)"))
	require.ErrorContains(t, create("bank.example", "paymnet"), "did you mean")
	require.ErrorContains(t, create("payment", "bank.example"), "already the same entity")
	require.ErrorContains(t, create("Payment", "payment (shop)"), "already the same entity")
}

func TestSuggestionsAndTenantsAreLimited(t *testing.T) {
	b, c := newConn()
	for n := range 20 {
		b.services = append(b.services, "worker-"+strconv.Itoa(n))
	}

	out, err := Server{Directories: c.Directories}.ResolveName(t.Context(), &gatewayv1.ResolveNameRequest{Text: "work"})
	require.NoError(t, err)
	require.Len(t, out.GetSuggestions(), maxSuggestions)
	require.EqualValues(t, 20-maxSuggestions, out.GetOmittedSuggestions())

	for n := range 2 * maxTenants {
		filter(tenant.NewContext(t.Context(), strconv.Itoa(n)), t, c, "payment")
	}
	require.Len(t, c.Directories.byTenant, maxTenants)
}

func TestRulesThatMatchNothingGetAWarning(t *testing.T) {
	_, c := newConn()

	out, err := diagnosisv1.NewDiagnosisServiceClient(c).UpdateRules(t.Context(), &diagnosisv1.UpdateRulesRequest{Rules: []*diagnosisv1.Rule{
		{Service: "payment", Namespace: "billing"}, {Service: "pay*"}, {Service: "Payment"}, {Service: "paymnt"}, {Environment: "staging"},
	}})
	require.NoError(t, err)

	require.Equal(t, []string{
		`Rule 3 matches nothing so far, because no telemetry has the service "Payment". Did you mean "payment"?`,
		`Rule 4 matches nothing so far, because no telemetry has the service "paymnt". Did you mean "payment"?`,
		`Rule 5 matches nothing so far, because no telemetry has the environment "staging".`,
	}, out.GetWarnings())
}
