package notify

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/notification/dispatch"
	"github.com/triflow/triflow/pkg/notification/event"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

const (
	callTimeout = 5 * time.Second
	// retryGap exceeds the time between the attempts of a rejected sender, and the default export
	// interval of metrics.
	retryGap = 90 * time.Second
	// tolerance is how long a condition may last that restarts and bursts also cause.
	tolerance = 2 * time.Minute
	// maxSilence is five default export intervals of metrics.
	maxSilence = 5 * time.Minute
)

// Damage describes the current effects of damaged storage.
type Damage struct {
	// Stores is the number of quarantined stores and of open stores with damage.
	Stores             int
	StoppedRemediation bool
}

// Checker is not safe for concurrent use.
//
// It stores nothing, so it works on a full disk.
type Checker struct {
	ingestion ingestionv1.IngestionServiceClient
	diagnosis diagnosisv1.DiagnosisServiceClient
	damage    func() Damage

	accepted, unstored, shed counter
	// backlogs is keyed by the name and signal of a destination.
	backlogs map[string]backlog
	// pending has the conditions of the last check, including those that are too recent to report.
	pending map[string]event.Condition
}

// counter records when a total last increased.
type counter struct {
	value     uint64
	increased time.Time
}

// set accepts a decrease, which follows the restart of an instance.
func (c *counter) set(value uint64, now time.Time) {
	if value > c.value {
		c.increased = now
	}

	c.value = value
}

// backlog is the position up to which a destination had items at a given time.
type backlog struct {
	done, end uint64
	since     time.Time
	// wasLate is true if the previous position was reached late. The destination is then late until it
	// reaches this one in time.
	wasLate bool
}

// NewChecker returns a Checker that starts at now.
func NewChecker(ingestion, diagnosis grpc.ClientConnInterface, damage func() Damage, now time.Time) *Checker {
	return &Checker{
		ingestion: ingestionv1.NewIngestionServiceClient(ingestion), diagnosis: diagnosisv1.NewDiagnosisServiceClient(diagnosis),
		damage: damage, accepted: counter{increased: now},
	}
}

// Check polls the services and returns the conditions that have lasted long enough to be reported.
// It should be called about every 10 s.
func (c *Checker) Check(ctx context.Context, now time.Time) (firing []event.Condition) {
	previous := c.pending
	c.pending = map[string]event.Condition{}
	add := func(name, severity string, after time.Duration, summary string) {
		condition := event.Condition{Name: name, Severity: severity, Summary: summary, Since: now}
		if old, ok := previous[name]; ok {
			condition.Since = old.Since
		}

		c.pending[name] = condition
		if now.Sub(condition.Since) >= after {
			firing = append(firing, condition)
		}
	}
	var unreachable []string
	if err := c.pollIngestion(ctx, now); err != nil {
		c.backlogs = nil
		unreachable = append(unreachable, "ingestion")
	}

	analysis, err := c.pollDiagnosis(ctx)
	if err != nil {
		unreachable = append(unreachable, "diagnosis")
	}
	if len(unreachable) > 0 {
		add("TriflowServiceDown", "critical", tolerance, "Triflow cannot reach its service for "+strings.Join(unreachable, " and "))
	}

	// Only diagnosis knows the ordinary pauses of the tenants.
	isSilent := now.Sub(c.accepted.increased) >= maxSilence && analysis.GetIdleTime().AsDuration() >= maxSilence

	switch {
	case now.Sub(c.unstored.increased) < retryGap:
		add("TriflowRejectingTelemetry", "critical", 0, "Triflow rejects telemetry because its disk or WAL is full or cannot be written")
	case now.Sub(c.shed.increased) < retryGap:
		add("TriflowOverloaded", "warning", tolerance, "Triflow rejects telemetry because it is overloaded")
	case isSilent && len(unreachable) == 0:
		add("TriflowNoTelemetry", "warning", 0, "Triflow has received no telemetry since "+c.accepted.increased.Format(time.RFC3339))
	}

	// Every page is late while detection is, so that is reported at once.
	switch late := c.lateStages(now); {
	case analysis.GetAnalysisDelay().AsDuration() >= dispatch.LateDelay:
		late = append([]string{"analyzing incidents"}, late...)
		add("TriflowFallingBehind", "warning", 0, fmt.Sprintf("Triflow is more than %v behind in %s", dispatch.LateDelay, strings.Join(late, ", ")))
	case len(late) > 0:
		add("TriflowFallingBehind", "warning", tolerance/2, fmt.Sprintf("Triflow is more than %v behind in %s", tolerance, strings.Join(late, ", ")))
	}

	damage := c.damage()
	if damage.Stores > 0 {
		add("TriflowStorageDamaged", "warning", 0, "Triflow has found damaged data; check its log and its disk")
	}
	if damage.StoppedRemediation {
		add("TriflowRemediationStopped", "warning", 0, "Triflow has stopped remediation because control state is damaged or missing")
	}
	return firing
}

func (c *Checker) pollIngestion(ctx context.Context, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	tenants, err := c.ingestion.ListTenants(ctx, &ingestionv1.ListTenantsRequest{AllTenants: true})
	if err != nil {
		return err
	}
	var accepted uint64
	rejected := map[string]uint64{}
	for _, t := range tenants.GetTenants() {
		accepted += t.GetAccepted()
		for _, r := range t.GetRejected() {
			rejected[r.GetReason()] += r.GetItems()
		}
	}
	// The other reasons are mistakes of a sender or limits that an operator has set.
	c.accepted.set(accepted, now)
	c.unstored.set(rejected["full"]+rejected["disk_full"]+rejected["not_stored"], now)
	c.shed.set(rejected["overload"], now)

	destinations, err := c.ingestion.ListDestinations(ctx, &ingestionv1.ListDestinationsRequest{})
	previous := c.backlogs
	c.backlogs = map[string]backlog{}
	for _, d := range destinations.GetDestinations() {
		key := fmt.Sprintf("delivering %s to %s", strings.ToLower(strings.TrimPrefix(d.GetSignal().String(), "SIGNAL_")), d.GetName())
		b := previous[key]
		if d.GetDone() >= b.end || d.GetDone() < b.done || d.GetBacklogItems() == 0 {
			wasLate := !b.since.IsZero() && now.Sub(b.since) >= tolerance && d.GetBacklogItems() > 0
			b = backlog{d.GetDone(), d.GetDone() + d.GetBacklogItems(), now, wasLate}
		}

		c.backlogs[key] = b
	}
	return err
}

func (c *Checker) pollDiagnosis(ctx context.Context) (*diagnosisv1.ListTenantsResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	return c.diagnosis.ListTenants(ctx, &diagnosisv1.ListTenantsRequest{})
}

// lateStages returns the sorted stages that have not finished the work that they had a while ago.
func (c *Checker) lateStages(now time.Time) (late []string) {
	for key, b := range c.backlogs {
		if b.wasLate || now.Sub(b.since) >= tolerance {
			late = append(late, key)
		}
	}
	slices.Sort(late)
	return late
}
