package system

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/tenant"
)

// TestTenantIsolation seeds marked data in two tenants and sends every route of the gateway as each
// of them and as a tenant without data.
func TestTenantIsolation(t *testing.T) {
	t.Parallel()
	endpoints, internal := gatewayEndpoints(t)
	for _, mode := range []string{"header", "token"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			d := startTenants(t, mode, endpoints)
			checkEmpty, checkStreams := d.recordEmptyResponses(), d.openStreams()
			d.seed()
			d.checkReads()
			d.checkTools()
			checkEmpty()
			checkStreams()
			d.checkSharedState()
			d.checkRequestsNamingOthers()

			for _, target := range internal {
				assert.Contains(t, d.unnamed.do(http.MethodPost, target, "{}").text, "no route")
			}
			d.checkWrites()
		})
	}
}

// tenantDeployment is a process with one operator for each of three tenants.
type tenantDeployment struct {
	t         *testing.T
	endpoints []endpoint
	start     time.Time // of the recording
	opamp     string
	// named and unnamed, the default tenant, have data.
	named, unnamed, empty *tenantClient
	// restricted lists the clients without cluster access.
	restricted []*tenantClient
}

func startTenants(t *testing.T, mode string, endpoints []endpoint) *tenantDeployment {
	d := &tenantDeployment{t: t, endpoints: endpoints, start: time.Now().UTC().Add(-seededLength), opamp: "127.0.0.1:" + freePorts(t, 1)[0]}
	args := []string{"--sampling-opamp", d.opamp, "--assembly-trace-idle-timeout=1s"}
	receiver, _ := startNotificationSink(t)
	model, _ := startModel(t, "") // a pending request never reaches a limit
	args = slices.Concat(args, receiver, webhookPlaybookFlags(t), model, []string{"--diagnosis-model-tenants=default,acme,globex"})
	if mode == "token" {
		args = append(args, "--auth-file", writeTenantTokens(t))
	}

	s := startAll(t, t.TempDir(), args...)
	transport := &http.Transport{Protocols: new(http.Protocols), DisableCompression: true}
	transport.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(transport.CloseIdleConnections)

	client := func(role, name, marker string) *tenantClient {
		c := &tenantClient{system: s, client: &http.Client{Transport: transport, Timeout: 5 * time.Minute}, header: http.Header{}, vars: map[string]string{
			"TENANT": name, "MARKER": marker, "TRACE": fmt.Sprintf("%032x", 1),
			"LATER": d.start.Add(time.Hour).Format(time.RFC3339),
			"FAULT": d.start.Add(seededLength - seededFault).Format(time.RFC3339),
			"START": d.start.Format(time.RFC3339), "END": d.start.Add(seededLength).Format(time.RFC3339),
		}}
		if mode == "token" {
			c.header.Set("Authorization", "Bearer "+role+"-"+name)
		} else if name != tenant.Default {
			c.header.Set(tenant.Header, name)
		}
		return c
	}
	d.named, d.unnamed, d.empty = client("operate", "acme", "zebra"), client("operate", tenant.Default, "walrus"), client("operate", "globex", "okapi")
	if d.restricted = []*tenantClient{d.named, d.empty}; mode == "token" {
		d.restricted = append(d.restricted, client("read", tenant.Default, "walrus"))
	}
	return d
}

// webhookPlaybookFlags returns flags with which every incident gets a plan that can be approved.
func webhookPlaybookFlags(t *testing.T) []string {
	target := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(target.Close)
	file := tempPath(t, "playbooks.yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `playbooks:
- {name: fix, match: {tenants: [default, acme, globex], ties: true, min_confidence: 0}, steps: [{webhook: {url: "%s", message: "Fix ${cause.service_id}"}}]}
- {name: last, match: {ties: true, min_confidence: 0}, steps: []}
`, target.URL), 0o600))
	return []string{
		"--remediation-playbooks", file, "--remediation-webhook-allow=127.0.0.1", "--remediation-webhook-secret=key",
		"--remediation-max-evidence-age=1h",
	}
}

// writeTenantTokens returns an auth file with the tokens ROLE-TENANT.
func writeTenantTokens(t *testing.T) string {
	text := "tokens:\n"
	for _, name := range []string{"acme", "", "globex"} {
		for _, role := range []string{"send", "read", "operate"} {
			sum := sha256.Sum256([]byte(role + "-" + cmp.Or(name, tenant.Default)))
			text += fmt.Sprintf("- name: ann\n  role: %s\n  sha256: %x\n  agent_documents: [agent.*]\n", role, sum)

			if name != "" {
				text += "  tenant: " + name + "\n"
			}
		}
	}

	file := tempPath(t, "access.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func (d *tenantDeployment) owners() []*tenantClient { return []*tenantClient{d.named, d.unnamed} }

// others returns the clients of the tenants other than that of owner.
func (d *tenantDeployment) others(owner *tenantClient) []*tenantClient {
	all := append([]*tenantClient{d.unnamed}, d.restricted...)
	return slices.DeleteFunc(all, func(c *tenantClient) bool { return c.vars["TENANT"] == owner.vars["TENANT"] })
}

func (d *tenantDeployment) ofKind(kind probeKind) []endpoint {
	return slices.DeleteFunc(slices.Clone(d.endpoints), func(e endpoint) bool { return e.kind != kind })
}

func (d *tenantDeployment) seed() {
	for _, c := range d.owners() {
		c.seedConfiguration()
		c.seedTelemetry(d.start)
		c.seedAlert()
	}

	for i, c := range d.owners() {
		configuration := c.connectAgent(d.opamp)
		assert.Contains(d.t, configuration, c.vars["MARKER"])
		d.assertHidden(d.owners()[1-i], configuration, "OpAMP")
		c.awaitField("LOG", "/api/v1/logs", "id")
		c.awaitField("TEMPLATE", "/api/v1/logs", "templateId")
		c.awaitField("INCIDENT", "/api/v1/incidents", "id")
		c.awaitField("ANOMALY", "/api/v1/anomalies", "id")
		c.awaitField("PLAN", "/api/v1/remediations", "id")
		c.awaitField("PLAN_HASH", "/api/v1/remediations/$PLAN", "planHash")
	}
}

// assertHidden checks that a response to another tenant has neither the data nor the name of owner.
func (d *tenantDeployment) assertHidden(owner *tenantClient, text string, source any) {
	revealsName := owner == d.named && strings.Contains(text, owner.vars["TENANT"])
	if strings.Contains(text, owner.vars["MARKER"]) || revealsName {
		d.t.Errorf("%v reveals tenant %s: %.1000s", source, owner.vars["TENANT"], text)
	}
}

// awaitVisible is the positive control: it waits until owner reads its own data.
func (d *tenantDeployment) awaitVisible(deadline time.Time, owner *tenantClient, e endpoint, read func() string) {
	want := owner.expand(cmp.Or(e.want, "$MARKER"))
	for range ctxtime.TicksFromNow(d.t.Context(), 200*time.Millisecond) {
		text := read()
		if strings.Contains(text, want) {
			return
		}
		if time.Now().After(deadline) {
			d.t.Errorf("%v lacks %s for its owner: %.500s", e, want, text)
			return
		}
	}
}

// incidentBundle is the second form of ExportEvidence, which reads a stored file.
var incidentBundle = endpoint{method: http.MethodGet, target: "/api/v1/evidence?incident_id=$INCIDENT"}

func (d *tenantDeployment) checkReads() {
	deadline := time.Now().Add(time.Minute)
	for _, owner := range d.owners() {
		for _, e := range append(d.ofKind(probeRead), incidentBundle) {
			d.awaitVisible(deadline, owner, e, func() string { return owner.call(e, owner).text })

			for _, c := range d.others(owner) {
				d.assertHidden(owner, c.call(e, owner).text, e)
			}
		}
	}
}

// recordEmptyResponses returns a check that the tenant without data gets the same responses as it
// does now. This detects leaks that have no marker, such as counts.
func (d *tenantDeployment) recordEmptyResponses() (check func()) {
	before := make(map[endpoint]reply)
	for _, e := range d.ofKind(probeRead) {
		before[e] = d.empty.call(e, d.empty)
	}
	return func() {
		for e, want := range before {
			assert.Equal(d.t, want, d.empty.call(e, d.empty), e.String())
		}
	}
}

// openStreams opens every stream as each tenant and returns a check of their output.
func (d *tenantDeployment) openStreams() (check func()) {
	type streams struct{ named, unnamed, empty *output }
	all := make(map[endpoint]streams)
	for _, e := range d.ofKind(probeWatch) {
		all[e] = streams{d.named.watch(e, d.unnamed), d.unnamed.watch(e, d.named), d.empty.watch(e, d.named)}
		if s := all[e]; e.name == "LiveService/Watch" || e.name == "AssemblyService/TailSpans" {
			d.named.gateway.await(time.Minute, "the first response of "+e.name, func() bool {
				return s.named.String() != "" && s.unnamed.String() != "" && s.empty.String() != ""
			})
		}
	}
	return func() {
		for _, c := range d.owners() { // decision streams may have opened after the recording was decided
			p := spanPayload(resourceWith(), &tracepb.Span{TraceId: []byte("0123456789abcdef"), SpanId: []byte("01234567")})
			c.send(c.otlpHTTP+p.path, p.body)
		}

		deadline := time.Now().Add(time.Minute)
		for e, s := range all {
			d.awaitVisible(deadline, d.named, e, s.named.String)
			d.awaitVisible(deadline, d.unnamed, e, s.unnamed.String)
			d.assertHidden(d.named, s.unnamed.String()+s.empty.String(), e)
			d.assertHidden(d.unnamed, s.named.String()+s.empty.String(), e)
			assert.NotRegexp(d.t, `"(id|traceId)":"[^"]`, s.empty.String(), e.String())
		}
	}
}

func (d *tenantDeployment) checkSharedState() {
	tenants := endpoint{method: http.MethodGet, target: "/api/v1/ingestion/tenants?all_tenants=true"}
	assert.Contains(d.t, d.unnamed.call(tenants, d.unnamed).text, "acme")

	for _, e := range append(d.ofKind(probeCluster), tenants) {
		assert.False(d.t, d.unnamed.call(e, d.unnamed).denied, e.String())

		for _, c := range d.restricted {
			assert.True(d.t, c.call(e, d.unnamed).denied, e.String())
		}
	}
	require.True(d.t, d.unnamed.do(http.MethodPut, "/api/v1/documents/limits", `{"content":"tenants: {acme: {}}"}`).ok)

	for _, c := range d.restricted {
		assert.False(d.t, c.do(http.MethodGet, "/api/v1/documents/limits", "").ok)
		list := c.do(http.MethodGet, "/api/v1/documents", "")
		assert.True(d.t, list.ok, list.text)
		assert.NotContains(d.t, list.text, `"limits"`)
	}

	for _, e := range d.ofKind(probeStatic) {
		text := d.empty.call(e, d.named).text
		assert.Equal(d.t, d.named.call(e, d.named).text, text, e.String())
		d.assertHidden(d.named, text, e)
	}
}

// checkRequestsNamingOthers names another tenant in headers, filters and page tokens.
func (d *tenantDeployment) checkRequestsNamingOthers() {
	forged := *d.empty
	forged.header = d.empty.header.Clone()
	forged.header.Add(tenant.Header, "acme")

	for _, e := range append(d.ofKind(probeRead), d.ofKind(probeWrite)...) {
		assert.False(d.t, forged.call(e, d.named).ok, e.String())
	}

	targets := []string{"logs?tenant=acme", "aggregate-logs?logs.tenant=acme&group_by=resource.host.name", "ingestion/senders?tenant=acme"}
	for _, list := range []string{"traces", "logs", "anomalies", "ingestion/senders"} {
		d.named.awaitField("PAGE", "/api/v1/"+list+"?page_size=1", "nextPageToken")
		require.NotEmpty(d.t, d.named.vars["PAGE"], list)
		targets = append(targets, d.named.expand(list+"?page_size=1&page_token=$PAGE"))
	}

	for _, c := range d.others(d.named) {
		for _, target := range targets {
			d.assertHidden(d.named, c.do(http.MethodGet, "/api/v1/"+target, "").text, target)
		}
	}
}

// shadowCounts matches the document that the sampling service rewrites periodically.
var shadowCounts = regexp.MustCompile(`,\s*\{"name":\s*"shadow\.counts"[^}]*\}`)

// mutableState returns everything of the client's tenant that a probeWrite can change.
func (c *tenantClient) mutableState() (all []string) {
	for _, target := range []string{"changes", "mutes", "rules", "documents", "traces/$TRACE", "logs", "control/faults", "ingestion/faults"} {
		all = append(all, shadowCounts.ReplaceAllString(c.do(http.MethodGet, "/api/v1/"+target, "").text, ""))
	}
	c.awaitField("STATE", "/api/v1/remediations/$PLAN", "state")
	return append(all, c.vars["STATE"])
}

// orderedWrites returns the writes with ResolveIncident and DeleteMetrics last, because others need an open
// incident. ReportChange precedes only these two, because a change voids a waiting plan.
func (d *tenantDeployment) orderedWrites() []endpoint {
	var first, changes, last []endpoint
	for _, e := range d.ofKind(probeWrite) {
		switch e.name {
		case "DiagnosisService/RequestSecondOpinion": // a deletion removes the facts
			first = slices.Insert(first, 0, e)
		case "DiagnosisService/ReportChange":
			changes = append(changes, e)
		case "DiagnosisService/ResolveIncident":
			last = slices.Insert(last, 0, e)
		case "AnomalyService/DeleteMetrics":
			last = append(last, e)
		default:
			first = append(first, e)
		}
	}
	return slices.Concat(first, changes, last)
}

func (d *tenantDeployment) checkWrites() {
	for _, owner := range d.owners() {
		before := owner.mutableState()
		for _, e := range d.ofKind(probeWrite) {
			d.assertHidden(owner, d.empty.call(e, owner).text, e)
		}
		assert.Equal(d.t, before, owner.mutableState())
	}
	// The same requests succeed for their owner and affect no other tenant. A plan can be decided
	// only once, so one tenant rejects its plan and the other approves it.
	for i, skipped := range []string{"RemediationService/ApproveRemediation", "RemediationService/RejectRemediation"} {
		owner, other := d.owners()[i], d.owners()[1-i]
		before := other.mutableState()

		for _, e := range d.orderedWrites() {
			if e.contentType == unaryJSON && e.name != skipped {
				r := owner.call(e, owner)
				assert.True(d.t, r.ok, "%v: %s", e, r.text)
			}
		}
		assert.Equal(d.t, before, other.mutableState())

		for _, e := range append(d.ofKind(probeRead), incidentBundle) {
			assert.NotContains(d.t, owner.call(e, owner).text, "payload", "%v after deletion", e)
		}
	}
}
