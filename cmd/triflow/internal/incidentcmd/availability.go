package incidentcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/config/settings"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// minOutages is the number of outages below which MTBF and MTTR are not estimated.
	minOutages = 3
	// minObserved is the period below which the output warns that it is not representative.
	minObserved = 24 * time.Hour
)

// Availability reports the observed availability of services, or calculates an availability from an
// assumed MTBF and MTTR.
type Availability struct {
	cli.ClientFlags
	Window   time.Duration `name:"window" default:"30d" help:"How far back to look for outages. Only the time for which the server has data counts as observed."`
	MTBF     time.Duration `name:"mtbf" placeholder:"DURATION" help:"Assumed mean time between failures, such as 30d. With --mttr, calculates availability without a server."`
	MTTR     time.Duration `name:"mttr" placeholder:"DURATION" help:"Assumed mean time to repair, such as 30m."`
	Replicas int           `name:"replicas" default:"1" help:"Also estimate the availability of this many redundant replicas, 1 to 10, assuming that they fail independently."`
}

// Help returns the long help text.
func (Availability) Help() string {
	return `An incident with failed requests counts as an outage of the service that is its most probable cause. Its downtime is its duration multiplied by the share of requests that failed. Slow requests are not downtime. Deleted incidents are not counted.

The observed period of a service starts with its first retained telemetry and excludes the time in which no service handled requests, such as while Triflow was not running. MTBF and MTTR are estimated from three or more outages.

With --mtbf and --mttr, nothing is observed: availability is A = MTBF/(MTBF + MTTR), and 1 - (1 - A)^k for k replicas.`
}

// Validate reports all invalid flags.
func (c Availability) Validate() error {
	var errs []error
	eitherSet := c.MTBF != 0 || c.MTTR != 0
	bothPositive := c.MTBF > 0 && c.MTTR > 0
	if eitherSet && !bothPositive {
		errs = append(errs, fmt.Errorf("--mtbf and --mttr must both be positive, got %s and %s", settings.FormatDuration(c.MTBF), settings.FormatDuration(c.MTTR)))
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
	if c.MTBF > 0 {
		_, err := io.WriteString(out, c.formatAssumed())
		return err
	}

	req := &diagnosisv1.ListIncidentsRequest{PageSize: 200}
	incidents, err := cli.AllPages(ctx, "incidents", c.Diagnosis().ListIncidents, req, &req.PageToken)
	if err != nil {
		return err
	}

	now := time.Now()
	o, err := c.observe(ctx, period{now.Add(-c.Window), now})
	if err != nil {
		return err
	}

	_, err = io.WriteString(out, c.formatObserved(o, incidents.GetIncidents()))
	return err
}

func (c Availability) formatAssumed() string {
	table := cli.Table{{"REPLICAS", "AVAILABILITY", "DOWNTIME PER YEAR"}}
	for k := 1; k <= c.Replicas; k++ {
		down := math.Pow(unavailability(c.MTBF, c.MTTR), float64(k))
		table.Row(strconv.Itoa(k), formatAvailability(down), formatYearlyDowntime(down))
	}
	return fmt.Sprintf("Assumed, not observed: MTBF %s, MTTR %s and independent failures.\n\n%s",
		settings.FormatDuration(c.MTBF), settings.FormatDuration(c.MTTR), table.Format(""))
}

func (c Availability) formatObserved(o observation, incidents []*diagnosisv1.Incident) string {
	total := o.covered.within(o.span)
	if total == 0 {
		return fmt.Sprintf("Too little data: no requests were observed in the last %s.\n", settings.FormatDuration(c.Window))
	}

	text := fmt.Sprintf("Observed %s of the last %s, between %s and %s.\n", formatSeconds(total), settings.FormatDuration(c.Window),
		o.span.from.UTC().Format(time.RFC3339), o.span.until.UTC().Format(time.RFC3339))
	if total < minObserved {
		text += "Too little data: a period of less than a day does not indicate long-term availability.\n"
	}

	table := cli.Table{{"SERVICE", "OBSERVED", "OUTAGES", "DOWNTIME", "AVAILABILITY", "MTBF", "MTTR"}}
	assumed := cli.Table{{"SERVICE", "AVAILABILITY"}}
	footnote := ""
	all := outages(incidents, o.span)
	for _, service := range slices.Sorted(maps.Keys(all)) {
		lifetime := o.span // for dependencies, which send no telemetry
		if first, ok := o.firstSeen[service]; ok && first.After(lifetime.from) {
			lifetime.from = first
		}
		var duration, down time.Duration
		for _, outage := range all[service] {
			part, _ := outage.intersect(lifetime)
			duration += o.covered.within(part)
			down += time.Duration(float64(o.covered.within(part)) * min(1, outage.downtime.Seconds()/outage.until.Sub(outage.from).Seconds()))
		}

		n, observed := len(all[service]), o.covered.within(lifetime)
		availability := "-"
		mtbf := "-"
		mttr := "-"
		if observed > 0 {
			fraction := unavailability(observed-down, down)
			availability = formatAvailability(fraction)
			assumed.Row(cli.ServiceLabel(service), formatAvailability(math.Pow(fraction, float64(c.Replicas))))
		}
		if n >= minOutages && observed > 0 {
			mtbf, mttr = formatSeconds((observed-duration)/time.Duration(n)), formatSeconds(duration/time.Duration(n))
		} else {
			footnote = fmt.Sprintf("\nMTBF and MTTR need at least %d observed outages.\n", minOutages)
		}
		table.Row(cli.ServiceLabel(service), formatSeconds(observed), strconv.Itoa(n), formatSeconds(down), availability, mtbf, mttr)
	}
	if len(all) == 0 {
		return text + "No incident with failed requests in this period was attributed to a service.\n"
	}

	text += "\n" + table.Format("") + footnote
	if c.Replicas > 1 {
		text += fmt.Sprintf("\nAssumed, not observed: %d replicas that fail independently.\n\n%s", c.Replicas, assumed.Format(""))
	}
	return text
}

func formatSeconds(d time.Duration) string { return settings.FormatDuration(d.Round(time.Second)) }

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
		return formatSeconds(d)
	}
	return d.Round(time.Millisecond).String()
}

// outage is a period with failed requests. downtime is its length multiplied by their share.
type outage struct {
	period
	downtime time.Duration
}

// outages returns each service's outages within span, sorted and with overlaps merged.
func outages(incidents []*diagnosisv1.Incident, span period) map[string][]outage {
	all := map[string][]outage{}
	for _, i := range incidents {
		p := period{i.GetStartTime().AsTime(), span.until}
		if i.GetEndTime() != nil {
			p.until = i.GetEndTime().AsTime()
		}

		p, ok := p.intersect(span)
		failed := i.GetImpact().GetFailedRequests()
		if !ok || failed == 0 {
			continue
		}

		share := failed / max(failed, i.GetImpact().GetRequests())
		for _, service := range rootCauseServices(i) {
			all[service] = append(all[service], outage{p, time.Duration(share * float64(p.until.Sub(p.from)))})
		}
	}

	for service, list := range all {
		slices.SortFunc(list, func(a, b outage) int { return a.from.Compare(b.from) })
		merged := list[:1]
		for _, o := range list[1:] {
			last := &merged[len(merged)-1]
			if o.from.After(last.until) {
				merged = append(merged, o)
				continue
			}

			last.downtime += o.downtime
			if o.until.After(last.until) {
				last.until = o.until
			}
		}

		all[service] = merged
	}
	return all
}

// rootCauseServices returns the ID of the service that a user named as the cause of an incident, or
// else of those tied for the most probable cause. Lost trace context and a false alarm are not outages.
func rootCauseServices(i *diagnosisv1.Incident) (services []string) {
	if i.GetDisposition().GetKind() == diagnosisv1.DispositionKind_DISPOSITION_KIND_FALSE_ALARM {
		return nil
	}

	causes := i.GetCauses()
	if f := i.GetFeedback(); f != nil {
		causes = []*diagnosisv1.Cause{{Service: f.GetService(), ServiceId: f.GetServiceId(), Kind: f.GetKind()}}
	}

	for rank, c := range causes {
		isMostProbable := rank == 0 || c.GetTied()
		if !isMostProbable || c.GetKind() == diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST {
			continue
		}

		id := cmp.Or(c.GetServiceId(), c.GetService())
		if !slices.Contains(services, id) {
			services = append(services, id)
		}
	}
	return services
}
