package system

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	collogspb "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	"google.golang.org/protobuf/proto"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/triflow/triflow/internal/testing/kubetest"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/remediation/audit"
	"github.com/triflow/triflow/pkg/storage/format"
	backupv1 "github.com/triflow/triflow/proto/gen/triflow/backup/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// planted begins every credential of the test.
const planted = "hunter"

// cartWithCredentials has the placeholders $VERSION, $TIMEOUT and $SECRET.
const cartWithCredentials = `
apiVersion: v1
kind: ConfigMap
metadata: {name: cart}
data:
  app.yaml: "db:\n  password: $SECRET\n"
  site.xml: "<property>\n<name>db.password</name>\n<value>$SECRET</value>\n</property>"
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart}
spec:
  selector: {matchLabels: {app: cart}}
  template:
    metadata:
      labels: {app: cart, version: "$VERSION"}
      annotations: {example.com/api-token: $SECRET}
    spec:
      volumes: [{name: config, configMap: {name: cart}}]
      containers:
      - name: app
        image: cart:1
        command: [sh, -c, "cart --api-key=$SECRET"]
        args: [--db-password, $SECRET, "--upstream=http://app:$SECRET@api"]
        volumeMounts: [{name: config, mountPath: /config}]
        env:
        - {name: CACHE_TIMEOUT, value: $TIMEOUT}
        - {name: DB_PASSWORD, value: $SECRET}
        - {name: SENTRY_DSN, value: "https://$SECRET@sentry.example/1"}
        livenessProbe: {httpGet: {port: 80, httpHeaders: [{name: Authorization, value: $SECRET}]}}
        readinessProbe: {exec: {command: [redis-cli, -a, $SECRET, ping]}}`

// A release changes a harmless variable and every credential.
func TestIntegrationNoOutputHasCredentials(t *testing.T) {
	t.Parallel()
	cluster := kubetest.New(t, root)
	require.NoError(t, cluster.AddNamespace(t.Context(), "shop"))
	good := releaseCart(t, cluster, "1", "3s")

	flags, notifications := startNotificationSink(t)
	flags = append(flags, "--notify-alertmanager", flags[1], "--notify-slack", flags[1])
	flags = append(flags, "--diagnosis-model-url", strings.TrimPrefix(flags[1], "*="), "--diagnosis-model-name", "sink")
	data := tempPath(t, "data")
	s := startAll(t, data, append(flags, "--remediation-kube-config", cluster.TriflowConfig,
		"--remediation-kube-namespaces", "shop", "--remediation-kube-cluster", "eu/prod")...)
	watcher := startWatcher(t, s, cluster)

	traffic := cartTraffic{s, time.Now().Add(-6 * time.Minute), rand.New(rand.NewPCG(1, 2))}
	traffic.sendUntil(time.Now(), good, "1", 0)

	// No plan is offered for one change with suspects in several objects, so the ConfigMap is a change of its own.
	for manifest := range strings.SplitSeq(cartManifests("2", "5ms"), "\n---\n") {
		if strings.Contains(manifest, "kind: ConfigMap") {
			require.NoError(t, cluster.Apply(t.Context(), "shop", manifest))
		}
	}

	edited := time.Now()
	s.gateway.await(time.Minute, "the end of that change", func() bool { return time.Since(edited) > 4*time.Second })

	// The requests of the time since then must succeed, or the fault would precede the release.
	bad := releaseCart(t, cluster, "2", "5ms")
	traffic.sendUntil(time.Now(), good, "1", 0)

	sendUnmaskedEdit(s)
	s.mustRun("changes", "report", "config", "cart", "--description", "set password="+planted)

	var plan struct{ ID, IncidentID, PlanHash, Playbook string }
	s.gateway.await(diagnosisTimeout, "a plan", func() bool {
		traffic.sendUntil(time.Now(), bad, "2", 0.6)

		var list struct{ Remediations []json.RawMessage }
		require.Equal(t, http.StatusOK, s.get("/api/v1/remediations?state=REMEDIATION_STATE_PLANNED", &list))
		return len(list.Remediations) > 0 && json.Unmarshal(list.Remediations[0], &plan) == nil
	})
	s.gateway.await(time.Minute, "a notification", func() bool { return strings.Contains(notifications.String(), "plan.approval_required") })

	// The masked plan can be approved, and restores the real values.
	require.Equal(t, http.StatusOK, doJSON(t, http.MethodPost, s.rest+"/api/v1/remediations/"+plan.ID+":approve", fmt.Sprintf(`{"planHash": %q}`, plan.PlanHash), nil))
	s.awaitPlan(plan.Playbook, "VERIFYING")

	restored, err := cluster.Resource("apps/v1", "Deployment", "shop").Get(t.Context(), "cart", metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, 8, strings.Count(fmt.Sprint(restored.Object["spec"]), planted+"1"))

	s.mustRun("incidents", "note", plan.IncidentID, "retry with --token "+planted)
	s.mustRun("plans", "stop", "--reason", "rotate http://app:"+planted+"@api")
	s.mustRun("settings", "audit", "verify")

	backup := tempPath(t, "backup")
	s.mustRun("tools", "backup", backup)
	watcher.stop()
	s.gateway.stop()

	access := tempPath(t, "access.yaml")
	require.NoError(t, os.WriteFile(access, fmt.Appendf(nil, "tokens: [{name: ann, role: operate, sha256: %x}, {name: bo, role: read, sha256: %x}]",
		sha256.Sum256([]byte("operate")), sha256.Sum256([]byte("read"))), 0o600))
	flags = append(flags, "--auth-file", access)

	s = startAll(t, data, flags...)
	checkOutputs(s, plan.IncidentID, plan.ID)
	checkBundle(s, "incident_id="+plan.IncidentID)
	checkBundle(s, "")
	require.NotContains(t, s.mustRun("settings", "audit", "verify", "--token-file", tokenFile(t, "read")), "masked")
	s.gateway.stop()

	// The same records, as a version without masking would have stored them.
	unmaskBackup(t, backup)
	s = startAll(t, t.TempDir(), flags...)
	s.mustRun("tools", "restore", backup, "--token-file", tokenFile(t, "operate"))
	checkOutputs(s, plan.IncidentID, plan.ID)
	require.Contains(t, s.mustRun("settings", "audit", "verify", "--token-file", tokenFile(t, "read")), "Entry 1 has a masked credential")

	s.mustRun("incidents", "resolve", plan.IncidentID, "--token-file", tokenFile(t, "operate"))
	s.gateway.await(time.Minute, "a notification", func() bool { return strings.Contains(notifications.String(), "incident.resolved") })
	require.Contains(t, notifications.String(), "BEGIN DATA")
	require.NotContains(t, notifications.String(), planted)
}

// releaseCart applies cartWithCredentials and returns the name of its pod.
func releaseCart(t *testing.T, cluster *kubetest.Cluster, version, timeout string) string {
	require.NoError(t, cluster.Apply(t.Context(), "shop", cartManifests(version, timeout)))
	return awaitCartPod(t, cluster, version)
}

func cartManifests(version, timeout string) string {
	return strings.NewReplacer("$VERSION", version, "$TIMEOUT", timeout, "$SECRET", planted+version).Replace(cartWithCredentials)
}

// startWatcher starts the watcher and waits until it has listed the cluster.
func startWatcher(t *testing.T, s *system, cluster *kubetest.Cluster) *process {
	admin := "127.0.0.1:" + freePorts(t, 1)[0]
	p := start(t, "serve", "watcher", "--watcher-kubeconfig", cluster.AdminConfig, "--watcher-endpoint", s.otlpHTTP, "--admin", admin)
	p.match("serving")
	p.await(time.Minute, "readiness", func() bool { return doJSON(t, http.MethodGet, "http://"+admin+"/readyz", "", nil) == http.StatusOK })
	return p
}

// sendUnmaskedEdit reports an edit as the watcher of an earlier version did.
func sendUnmaskedEdit(s *system) {
	file := "<name>db.password</name>\n<value>" + planted + "%d</value>"
	edit := kube.Edit{
		Time: time.Now().Add(-time.Minute), Object: kube.Object{Kind: "ConfigMap", Namespace: "shop", Name: "legacy"}, Operation: kube.Updated,
		Targets: []kube.Target{{Object: kube.Object{Kind: "Deployment", Namespace: "shop", Name: "cart"}, AtStart: true}},
		Fields: []kube.FieldChange{
			{Path: "data.SENTRY_DSN", After: "https://" + planted + "@sentry.example/1"},
			{Path: "data.site.xml", Before: fmt.Sprintf(file, 1), After: fmt.Sprintf(file, 2)},
		},
	}

	body, err := proto.Marshal(&collogspb.ExportLogsServiceRequest{ResourceLogs: []*logspb.ResourceLogs{{
		ScopeLogs: []*logspb.ScopeLogs{{LogRecords: []*logspb.LogRecord{edit.Record()}}},
	}}})
	require.NoError(s.t, err)

	resp, text := s.postOTLP(payload{path: "/v1/logs", body: body})
	require.Equal(s.t, http.StatusOK, resp.StatusCode, text)
}

func tokenFile(t *testing.T, token string) string {
	path := tempPath(t, "token")
	require.NoError(t, os.WriteFile(path, []byte(token), 0o600))
	return path
}

func readAPI(s *system, path string) string {
	code, text := doRequest(s.t, http.MethodGet, s.rest+"/api/v1/"+path, "", "Authorization", "Bearer read")
	require.Equal(s.t, http.StatusOK, code, "%s: %s", path, text)
	return text
}

// checkOutputs reads an incident and its plan in every way, with a read token.
func checkOutputs(s *system, incident, plan string) {
	check := func(name, text, want string) {
		assert.NotContains(s.t, text, planted, name)
		assert.Contains(s.t, text, want, name)
	}

	for path, want := range map[string]string{
		"incidents": "5ms", "incidents/" + incident: "data.SENTRY_DSN", "incidents/" + incident + "/report": "retry with",
		"changes": "password=" + kube.Mask, "remediations": "5ms", "remediations/" + plan: "args[1]",
		"audit": "rotate", "remediation-stop": "", "diagnosis": "", "prompt?incident_id=" + incident: "BEGIN DATA",
	} {
		check(path, readAPI(s, path), want)
	}

	for command, want := range map[string]string{
		"incidents show " + incident: "retry with", "plans show " + plan: "5ms", "changes list": kube.Mask, "settings audit list": "rotate",
	} {
		check(command, s.mustRun(append(strings.Fields(command), "--token-file", tokenFile(s.t, "read"))...), want)
	}

	reader := s.client(nil)
	reader.client = &http.Client{Transport: http.DefaultTransport}
	reader.header = http.Header{"Authorization": {"Bearer read"}}
	session, err := reader.connectMCP()
	require.NoError(s.t, err)
	defer session.Close()

	for _, tool := range []struct{ name, arguments, want string }{
		{"list_incidents", `{}`, incident},
		{"get_incident_report", `{"id":"` + incident + `"}`, plan},
		{"list_changes", `{}`, kube.Mask},
	} {
		result, err := session.CallTool(s.t.Context(), &mcp.CallToolParams{Name: tool.name, Arguments: json.RawMessage(tool.arguments)})
		require.NoError(s.t, err)
		check(tool.name, result.Content[0].(*mcp.TextContent).Text, tool.want)
	}
}

// checkBundle searches the whole payload of a bundle, in which strings are stored as they are.
func checkBundle(s *system, query string) {
	const headerBytes = 20

	bundle := readAPI(s, "evidence?"+query)

	payload, err := zstd.DecodeTo(nil, []byte(bundle)[headerBytes:])
	require.NoError(s.t, err)

	snapshot, err := evidence.Read(strings.NewReader(bundle))
	require.NoError(s.t, err)

	// These parameters are in base64.
	var parameters struct {
		Records   [][]byte
		Arguments []byte
	}
	require.NoError(s.t, json.Unmarshal(snapshot.Parameters, &parameters))

	text := string(slices.Concat(payload, slices.Concat(parameters.Records...), parameters.Arguments))
	assert.False(s.t, strings.Contains(text, planted), "the bundle has a credential")
	assert.True(s.t, strings.Contains(text, "5ms") && strings.Contains(text, "data.SENTRY_DSN"), "the bundle lacks an edit")
}

// unmaskBackup puts credentials into the plans, the audit log and the incidents of a backup file.
func unmaskBackup(t *testing.T, path string) {
	file, err := os.ReadFile(path)
	require.NoError(t, err)

	_, body, _ := bytes.Cut(file, []byte("\n"))
	backup := new(backupv1.Backup)
	require.NoError(t, proto.Unmarshal(body, backup))

	const message = "dial http://app:" + planted + "@api"

	editRows(t, backup, "incidents", func(r *diagnosisv1.IncidentRecord) {
		r.Incident.Title += message
		r.Incident.Causes[0].ErrorText = message

		file := "<name>db.password</name>\n<value>" + planted + "%d</value>"
		f := kube.FieldChange{Path: "data.old.xml", Before: fmt.Sprintf(file, 1), After: fmt.Sprintf(file, 2)}
		r.Incident.Changes = append(r.Incident.Changes, &diagnosisv1.Change{
			Time: r.GetIncident().GetStartTime(), Description: f.String(), Fields: []*diagnosisv1.FieldChange{{Path: f.Path, Before: f.Before, After: f.After}},
		})
	})

	var head *remediationv1.AuditEntry
	editRows(t, backup, "audit", func(e *remediationv1.AuditEntry) {
		e.Detail += " " + message
		e.PreviousHash = head.GetHash()
		e.Hash = audit.Hash(e)
		head = e
	})

	plans := editRows(t, backup, "plans", func(p *remediationv1.Remediation) {
		step := p.GetSteps()[0]
		p.Title, step.DryRun, step.Result, step.Error = message, message, message, message
		step.Parameters = map[string]string{"data.password": planted}

		for _, f := range step.GetDiff() {
			f.Before = strings.ReplaceAll(f.GetBefore(), kube.Mask, planted)
			f.Redacted = nil
		}
	})
	plans.Checkpoint, err = json.Marshal(map[string]any{"head": head})
	require.NoError(t, err)

	body, err = proto.Marshal(backup)
	require.NoError(t, err)

	header := fmt.Appendf(nil, "triflow-backup format %d sha256 %x\n", format.Current, sha256.Sum256(body))
	require.NoError(t, os.WriteFile(path, append(header, body...), 0o600))
}

// editRows edits the rows of a table in the order of their IDs, and returns the table.
func editRows[M proto.Message](t *testing.T, backup *backupv1.Backup, name string, edit func(M)) *backupv1.Table {
	tables := slices.Concat(backup.GetRemediationTables(), backup.GetDiagnosisTables())
	table := tables[slices.IndexFunc(tables, func(table *backupv1.Table) bool { return table.GetName() == name })]

	data, err := zstd.DecodeTo(nil, table.GetRows())
	require.NoError(t, err)

	rows := new(backupv1.Rows)
	require.NoError(t, proto.Unmarshal(data, rows))
	require.NotEmpty(t, rows.GetRows(), name)

	for _, id := range slices.Sorted(maps.Keys(rows.GetRows())) {
		var row M
		row = row.ProtoReflect().New().Interface().(M)
		require.NoError(t, proto.Unmarshal(rows.GetRows()[id], row))
		edit(row)

		rows.Rows[id], err = proto.Marshal(row)
		require.NoError(t, err)
	}

	data, err = proto.Marshal(rows)
	require.NoError(t, err)

	table.Rows = zstd.EncodeTo(nil, data)
	return table
}
