package incidentcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"text/tabwriter"
	"time"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
)

// Availability calculates availability from MTBF and MTTR, either given or observed.
type Availability struct {
	cli.ClientFlags
	MTBF     time.Duration `name:"mtbf" help:"Mean uptime between failures, such as 720h. If omitted, outages are derived from the server's incidents."`
	MTTR     time.Duration `name:"mttr" help:"Mean time to repair, such as 30m."`
	Replicas int           `name:"replicas" default:"1" help:"Number of redundant replicas, 1 to 10. Failures are assumed to be independent."`
	Window   time.Duration `name:"window" default:"720h" help:"Period over which outages are counted. It should not exceed the time Triflow has been running."`
}

// Help returns the long help text.
func (Availability) Help() string {
	return `Availability is MTBF/(MTBF + MTTR), and 1 - (1 - A)^k for k replicas that fail independently.

Without --mtbf and --mttr, both are derived from incidents. An incident counts as an outage of the service that is its most probable cause, from its first anomaly until it is resolved. This includes periods of high latency or errors, not only complete outages. Deleted incidents and periods without telemetry are not covered. An estimate based on few outages is unreliable.`
}

// Validate reports all invalid flags.
func (c Availability) Validate() error {
	var errs []error
	if c.MTBF < 0 || c.MTTR < 0 || c.MTBF == 0 && c.MTTR != 0 {
		errs = append(errs, fmt.Errorf("--mtbf must be positive and --mttr must not be negative, got %v and %v", c.MTBF, c.MTTR))
	}
	if c.Replicas < 1 || c.Replicas > 10 {
		errs = append(errs, fmt.Errorf("--replicas must be between 1 and 10, got %d", c.Replicas))
	}
	if c.Window <= 0 {
		errs = append(errs, fmt.Errorf("--window must be positive, got %v", c.Window))
	}
	return errors.Join(errs...)
}

// Run prints the availability table.
func (c Availability) Run(ctx context.Context, out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	if c.MTBF > 0 {
		fmt.Fprintln(w, "REPLICAS\tAVAILABILITY\tDOWNTIME PER YEAR")
		for k := 1; k <= c.Replicas; k++ {
			down := math.Pow(unavailability(c.MTBF, c.MTTR), float64(k))
			fmt.Fprintf(w, "%d\t%s\t%s\n", k, formatAvailability(down), formatYearlyDowntime(down))
		}
		return w.Flush()
	}
	incidents, err := c.incidents(ctx)
	if err != nil {
		return err
	}
	now := time.Now()
	all := outages(incidents, now.Add(-c.Window), now)
	if len(all) == 0 {
		_, err := fmt.Fprintf(out, "No incident in the last %v was attributed to a service.\n", c.Window)
		return err
	}
	fmt.Fprintf(w, "SERVICE\tOUTAGES\tMTBF\tMTTR\tAVAILABILITY\tWITH %d REPLICAS\n", max(2, c.Replicas))
	for _, service := range slices.Sorted(maps.Keys(all)) {
		n, down := time.Duration(len(all[service])), time.Duration(0)
		for _, o := range all[service] {
			down += o.until.Sub(o.from)
		}
		mtbf, mttr := (c.Window-down)/n, down/n
		fraction := unavailability(mtbf, mttr)
		fmt.Fprintf(w, "%s\t%d\t%v\t%v\t%s\t%s\n", service, n, mtbf.Round(time.Second), mttr.Round(time.Second), formatAvailability(fraction),
			formatAvailability(math.Pow(fraction, float64(max(2, c.Replicas)))))
	}
	return w.Flush()
}

// incidents fetches all incidents from the server.
func (c Availability) incidents(ctx context.Context) (all []*diagnosisv1.Incident, err error) {
	client := diagnosisv1connect.NewDiagnosisServiceClient(c.Client(), c.Server)
	for req := (&diagnosisv1.ListIncidentsRequest{PageSize: 200}); ; {
		got, err := client.ListIncidents(ctx, connect.NewRequest(req))
		if err != nil {
			return nil, fmt.Errorf("list incidents: %w", err)
		}
		all = append(all, got.Msg.GetIncidents()...)
		if req.PageToken = got.Msg.GetNextPageToken(); req.GetPageToken() == "" {
			return all, nil
		}
	}
}

// unavailability returns the fraction of time that a service is down.
func unavailability(mtbf, mttr time.Duration) float64 {
	return mttr.Seconds() / (mtbf.Seconds() + mttr.Seconds())
}

// formatAvailability formats 1-down as a percentage with enough digits to distinguish it from 100.
func formatAvailability(down float64) string {
	const maxDigits = 12 // decimal places that a float64 resolves near 100
	lost := 100 * down
	switch {
	case lost == 0:
		return "100 %"
	case lost < math.Pow10(-maxDigits):
		return fmt.Sprintf("above %.*f %%", maxDigits, 100-math.Pow10(-maxDigits))
	}
	return fmt.Sprintf("%.*f %%", max(2, int(math.Ceil(-math.Log10(lost)))), 100-lost)
}

func formatYearlyDowntime(down float64) string {
	const year = 365.25 * 24 * float64(time.Hour)
	d := time.Duration(down * year)
	if d >= time.Minute {
		return d.Round(time.Second).String()
	}
	return d.Round(time.Millisecond).String()
}

type outage struct{ from, until time.Time }

// outages returns each service's outages within [from, until), sorted and with overlaps merged.
func outages(incidents []*diagnosisv1.Incident, from, until time.Time) map[string][]outage {
	all := map[string][]outage{}
	for _, i := range incidents {
		o := outage{i.GetStartTime().AsTime(), until}
		if i.GetEndTime() != nil {
			o.until = i.GetEndTime().AsTime()
		}
		if o.from.Before(from) {
			o.from = from
		}
		if o.until.After(until) {
			o.until = until
		}
		if !o.from.Before(o.until) {
			continue
		}
		for _, service := range rootCauseServices(i) {
			all[service] = append(all[service], o)
		}
	}
	for service, periods := range all {
		slices.SortFunc(periods, func(a, b outage) int { return a.from.Compare(b.from) })
		merged := periods[:1]
		for _, o := range periods[1:] {
			if last := &merged[len(merged)-1]; o.from.After(last.until) {
				merged = append(merged, o)
			} else if o.until.After(last.until) {
				last.until = o.until
			}
		}
		all[service] = merged
	}
	return all
}

// rootCauseServices returns the service that a user named as the cause of an incident, or else those
// tied for the most probable cause. Lost trace context does not count as an outage.
func rootCauseServices(i *diagnosisv1.Incident) (services []string) {
	causes := i.GetCauses()
	if f := i.GetFeedback(); f != nil {
		causes = []*diagnosisv1.Cause{{Service: f.GetService(), Kind: f.GetKind()}}
	}
	for rank, c := range causes {
		if (rank == 0 || c.GetTied()) && c.GetKind() != diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST && !slices.Contains(services, c.GetService()) {
			services = append(services, c.GetService())
		}
	}
	return services
}
