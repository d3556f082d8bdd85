package notify

import (
	"encoding/json"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/notification/dispatch"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

const (
	info     = diagnosisv1.Severity_SEVERITY_INFO
	warning  = diagnosisv1.Severity_SEVERITY_WARNING
	critical = diagnosisv1.Severity_SEVERITY_CRITICAL
)

// scenario changes one incident and its plans, and reports each change to the notifier.
type scenario struct {
	f        *fixture
	incident *diagnosisv1.Incident
	plans    []*remediationv1.Remediation
}

func (f *fixture) newScenario(service string) *scenario {
	s := &scenario{f: f, incident: &diagnosisv1.Incident{Id: service, Live: true}}
	s.setCause(service)
	return s
}

func (s *scenario) setCause(service string) {
	s.incident.Title = service + " is faulty"
	s.incident.Causes = []*diagnosisv1.Cause{{Service: service, ServiceId: service}}
}

// observe reports the current state, and then lets virtual time pass.
func (s *scenario) observe(d time.Duration) {
	dispatch.Send(s.incident, time.Now(), false)
	require.NoError(s.f.t, s.f.Observe(s.f.t.Context(), []*diagnosisv1.Incident{s.incident}, s.plans))
	time.Sleep(d)
	synctest.Wait()
}

func (s *scenario) open(severity diagnosisv1.Severity, d time.Duration) {
	s.incident.State = diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
	s.incident.Severity = severity
	s.observe(d)
}

func (s *scenario) resolve() {
	s.incident.State = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED
	s.incident.EndTime = timestamppb.Now()
	s.observe(planWait)
}

// propose adds a fix that awaits approval, and voids the previous one.
func (s *scenario) propose(title string) {
	if len(s.plans) > 0 && s.plans[0].GetState() == plan.Planned {
		s.plans[0].State = plan.Void
	}

	p := &remediationv1.Remediation{
		Id: time.Now().String(), IncidentId: s.incident.GetId(), Title: title, State: plan.Planned,
		Mode: remediationv1.Mode_MODE_APPROVAL, Verification: new(remediationv1.Verification),
	}
	s.plans = append([]*remediationv1.Remediation{p}, s.plans...)
	s.observe(10 * time.Second)
}

func (s *scenario) run(states ...remediationv1.RemediationState) {
	for _, state := range states {
		s.plans[0].State = state
		s.observe(10 * time.Second)
	}
}

// The sequences follow the severity rules of package harm and the playbooks of the demo shop. They
// include the detours of a real run: escalations, a replaced plan and a wrong first cause.
func TestSixDemoFaultsCauseAtMost18SlackMessages(t *testing.T) {
	const poll = 500 * time.Millisecond

	withNotifier(t, Config{Slack: URLs{"*=http://slack"}}, func(t *testing.T, f *fixture) {
		messages := 0
		expect := func(patterns ...string) {
			t.Helper()

			messages += len(f.expect("slack", patterns...))
		}

		badDeploy := f.newScenario("checkout")
		badDeploy.open(warning, poll)
		badDeploy.propose("Roll back")
		badDeploy.open(critical, time.Minute)
		badDeploy.run(plan.Verifying, plan.Recovered)
		badDeploy.resolve()
		expect("WARNING.*your approval: Roll back", "Now critical", "Resolved.*Fix: Roll back")

		failingService := f.newScenario("payment")
		failingService.open(info, 10*time.Second)
		failingService.open(warning, poll)
		failingService.propose("Restart")
		failingService.open(critical, poll)
		failingService.propose("Restart")
		failingService.run(plan.Verifying)
		failingService.resolve()
		failingService.run(plan.Recovered)
		expect("WARNING.*your approval: Restart", "Now critical", "Resolved.*Fix: Restart")

		slowLeaf := f.newScenario("stock-db")
		slowLeaf.open(info, time.Minute)
		slowLeaf.open(warning, time.Minute)
		slowLeaf.resolve()
		expect("WARNING", "Resolved")

		saturation := f.newScenario("pricing")
		saturation.open(info, poll)
		saturation.propose("Scale")
		saturation.open(warning, time.Minute)
		saturation.run(plan.Verifying, plan.Recovered)
		saturation.resolve()
		expect("WARNING.*your approval: Scale", "Resolved.*Fix: Scale")

		lostContext := f.newScenario("storefront")
		lostContext.open(info, time.Minute)
		lostContext.open(warning, time.Minute)
		lostContext.resolve()
		expect("WARNING", "Resolved")

		retryStorm := f.newScenario("catalog")
		retryStorm.open(warning, 10*time.Second)
		retryStorm.setCause("cart")
		retryStorm.observe(time.Minute)
		retryStorm.observe(time.Minute)
		retryStorm.resolve()
		expect("WARNING", "Cause changed.*cart", "Resolved")

		require.LessOrEqual(t, messages, 18)
	})
}

func TestReceiversSelectBySeverity(t *testing.T) {
	cfg := Config{
		Webhook:      URLs{"*=http://all#min-severity=info", "*=http://default", "*=http://pager#min-severity=critical"},
		Alertmanager: URLs{"*=http://alerts"},
	}
	withNotifier(t, cfg, func(_ *testing.T, f *fixture) {
		s := f.newScenario("cart")
		s.open(info, time.Second)
		s.propose("Restart")
		f.expect("alerts")

		s.open(warning, time.Second)
		f.expect("alerts", `"severity":"warning"`)
		f.restart()

		s.run(plan.Recovered)
		s.resolve()
		f.expect("all", "opened", "approval_required", "escalated", "plan.finished", "resolved")
		f.expect("default", `opened.*"fix":.*Restart`, "plan.finished", "resolved")
		f.expect("pager")
	})
}

func TestAutomaticFixOfAnInfoIncidentIsReported(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"*=http://default", "*=http://pager#min-severity=critical"}}, func(_ *testing.T, f *fixture) {
		s := f.newScenario("cart")
		s.open(info, time.Second)
		s.propose("Restart")

		s.plans[0].Mode = remediationv1.Mode_MODE_AUTOMATIC
		s.plans[0].StartTime = timestamppb.Now()
		s.run(plan.Executing, plan.Recovered)
		s.resolve()

		f.expect("default", `opened.*"fix":.*Restart`, "plan.finished", "resolved")
		f.expect("pager")
	})
}

func TestReceiversSelectByNamespace(t *testing.T) {
	cfg := Config{
		Namespace: "triflow",
		Webhook:   URLs{"*=http://shop#namespace=shop&namespace=data", "*=http://other#namespace=other", "*=http://rest#namespace=triflow"},
	}
	withNotifier(t, cfg, func(_ *testing.T, f *fixture) {
		s := f.newScenario("cart")
		s.open(warning, time.Second)
		f.expect("shop")

		s.incident.Namespace = "shop"
		s.observe(time.Second)
		s.resolve()
		f.expect("shop", `"type":"incident.opened"`, "resolved")
		f.expect("rest", "opened", "resolved")
		f.expect("other")

		f.newScenario("api,namespace=other").open(warning, time.Second)
		f.expect("other", "opened")
	})
}

func TestAffectedNamespacesSelectACauseWithoutNamespace(t *testing.T) {
	cfg := Config{
		Webhook:      URLs{"*=http://pay#namespace=pay", "*=http://shop#namespace=shop", "*=http://other#namespace=other"},
		Alertmanager: URLs{"*=http://alerts#namespace=pay"},
	}
	withNotifier(t, cfg, func(_ *testing.T, f *fixture) {
		s := f.newScenario("postgresql@db")
		s.incident.ServiceIds = []string{"payment,namespace=pay", "postgresql@db"}
		s.open(warning, time.Second)
		f.expect("pay", "incident.opened")
		f.expect("alerts", "TriflowIncident")
		f.expect("shop")

		s.incident.ServiceIds = []string{"cart,namespace=shop", "postgresql@db"}
		s.observe(time.Second)
		f.expect("shop", "incident.opened")
		f.expect("pay")

		// The alert ends although its namespace is no longer affected.
		f.expect("alerts", "TriflowIncident")
		s.resolve()
		f.expect("alerts", "TriflowIncident")
		f.expect("pay", "resolved")
		f.expect("shop", "resolved")
		f.expect("other")
	})
}

func TestAffectedNamespacesDoNotSelectACauseWithNamespace(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"*=http://pay#namespace=pay", "*=http://shop#namespace=shop"}}, func(_ *testing.T, f *fixture) {
		s := f.newScenario("payment,namespace=pay")
		s.incident.ServiceIds = []string{"cart,namespace=shop", "payment,namespace=pay"}
		s.open(warning, time.Second)
		f.expect("pay", "incident.opened")
		f.expect("shop")
	})
}

func TestReopenedIncidentIsSelectedAnew(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"*=http://hook"}}, func(_ *testing.T, f *fixture) {
		s := f.newScenario("cart")
		s.open(critical, time.Second)
		s.resolve()
		f.expect("hook", "opened", "resolved")

		s.open(info, time.Second)
		s.resolve()
		s.open(info, time.Second)
		f.expect("hook")

		s.open(warning, time.Second)
		f.expect("hook", "opened")
	})
}

func TestReceiverThatMissedTheOpeningGetsNoResolution(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"*=http://rejecting"}}, func(_ *testing.T, f *fixture) {
		f.respondWith(http.StatusBadRequest)
		s := f.newScenario("cart")
		s.open(warning, time.Second)
		f.expect("rejecting", "opened")

		f.cfg.Slack = URLs{"*=http://new"}
		f.restart()
		s.resolve()
		f.expect("rejecting")
		f.expect("new")
	})
}

func TestSlackReportsUnsuccessfulAndRepeatedPlans(t *testing.T) {
	withNotifier(t, Config{Slack: URLs{"*=http://slack"}}, func(_ *testing.T, f *fixture) {
		s := f.newScenario("cart")
		s.open(warning, time.Minute)
		s.propose("Restart")
		s.plans[0].Steps = []*remediationv1.Step{{State: remediationv1.StepState_STEP_STATE_UNDONE}}
		s.run(plan.NotRecovered)
		s.propose("Restart")
		f.expect("slack", "WARNING", "Approval required: Restart", "not recovered.*The fix was undone", "Approval required: Restart")
	})
}

func TestReceiversAreToldThatAPlanIsVoid(t *testing.T) {
	withNotifier(t, Config{Slack: URLs{"*=http://slack"}, Webhook: URLs{"*=http://hook"}}, func(_ *testing.T, f *fixture) {
		s := f.newScenario("cart")
		s.open(warning, time.Second)
		s.propose("Restart")
		f.expect("slack", "WARNING.*Restart")

		s.propose("Restart")
		f.expect("slack")
		f.expect("hook", "opened", "approval_required", "plan.voided", "approval_required")

		s.plans[0].Reason = "the diagnosis has changed"
		s.run(plan.Void)
		f.expect("slack", "No longer awaits approval: Restart · the diagnosis has changed")

		s.propose("Restart")
		s.resolve()
		s.run(plan.Void)
		f.expect("slack", "Approval required: Restart", "Resolved")
	})
}

func TestRestoredIncidentIsResolvedForReceiversThatSelectIt(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"*=http://hook", "*=http://pager#min-severity=critical"}}, func(_ *testing.T, f *fixture) {
		s := f.newScenario("cart")
		s.incident.Restored = true
		s.open(warning, time.Second)
		s.resolve()
		f.expect("hook", "resolved")
		f.expect("pager")
	})
}

func TestCheckpointWithoutSubscriptionsKeepsUpdates(t *testing.T) {
	const stored = `{"State": {"Records": {"i1": {}, "muted": {"Held": true}}}, "Next": 3, "Cursors": {"slack-1": 2}}`

	var c checkpoint
	require.NoError(t, json.Unmarshal([]byte(stored), &c))

	cursor, all := c.position("slack-1")
	require.EqualValues(t, 2, cursor)
	require.Equal(t, subscriptions{"i1": {}}, all)
}

func TestSubscriptionsEndWithTheirRecords(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"*=http://hook"}}, func(t *testing.T, f *fixture) {
		old := f.newScenario("old")
		old.open(warning, time.Second)
		old.resolve()
		old.observe(48 * time.Hour)
		f.newScenario("new").open(warning, time.Second)

		f.stop()
		remaining := f.allOutboxes()[tenant.Default].current.Subscriptions["webhook-1"]
		require.Contains(t, remaining, "new")
		require.NotContains(t, remaining, "old")
	})
}
