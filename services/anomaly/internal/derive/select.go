package derive

import (
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// The counter that the logs service writes.
const (
	logRecords                   = "triflow_log_records_total"
	templateLabel, severityLabel = "template_id", "severity"
)

var (
	serviceInputs = []string{spanseries.InstanceRequests, spanseries.SelfTime, spanseries.RequestVariance}
	edgeInputs    = []string{spanseries.EdgeClient, spanseries.EdgeTransit, spanseries.EdgeConnect, spanseries.EdgeVariance}
)

// Owner returns the signal and the service whose timestamps a stored series uses, or false if
// nothing is derived from it. An edge belongs to its client, unless that is not a service.
// label returns the value of one of its labels.
func Owner(name string, label func(name string) string) (signal handoffv1.Signal, serviceID string, ok bool) {
	switch {
	case name == logRecords:
		return handoffv1.Signal_SIGNAL_LOGS, label(spanseries.Service), true
	case slices.Contains(serviceInputs, name):
		return handoffv1.Signal_SIGNAL_TRACES, label(spanseries.Service), true
	case !slices.Contains(edgeInputs, name):
		return 0, "", false
	case label(spanseries.ClientKind) == "":
		return handoffv1.Signal_SIGNAL_TRACES, label(spanseries.Client), true
	default:
		return handoffv1.Signal_SIGNAL_TRACES, label(spanseries.Server), true
	}
}

// CountsArrivals reports whether a stored series increases only when its owner's data arrives.
func CountsArrivals(name string) bool {
	return name == spanseries.InstanceRequests || name == logRecords
}

// OwnedBy returns selectors for the stored series with the given Owner.
func OwnedBy(signal handoffv1.Signal, serviceID string) (selectors [][]*labels.Matcher) {
	if signal == handoffv1.Signal_SIGNAL_LOGS {
		return append(selectors, selector(logRecords, equal(spanseries.Service, serviceID)))
	}

	for _, name := range serviceInputs {
		selectors = append(selectors, selector(name, equal(spanseries.Service, serviceID)))
	}

	for _, name := range edgeInputs {
		selectors = append(selectors,
			selector(name, equal(spanseries.Client, serviceID), equal(spanseries.ClientKind, "")),
			selector(name, equal(spanseries.Server, serviceID), labels.MustNewMatcher(labels.MatchNotEqual, spanseries.ClientKind, "")))
	}
	return selectors
}

// Inputs returns selectors for the stored series that determine the values, but not the weights, of
// the named series that involve one of the service filters, or all without any. They may select more.
func Inputs(name string, services ...string) (selectors [][]*labels.Matcher, err error) {
	input, by := definitions[name].input, []string{spanseries.Service}
	if (Key{Name: name}).IsEdge() {
		by = []string{spanseries.Client, spanseries.Server}
	}
	if name == EdgeFanout {
		selectors = append(selectors, selector(spanseries.InstanceRequests))
	}
	if len(services) == 0 {
		return append(selectors, selector(input)), nil
	}

	quote := func(name string) string { return regexp.QuoteMeta(entity.Service{Name: name}.ID()) }

	var names []string
	for _, service := range services {
		names = append(names, quote(service), quote(entity.ServiceName(service)))
	}

	for _, label := range by {
		m, err := labels.NewMatcher(labels.MatchRegexp, label, "("+strings.Join(slices.Compact(names), "|")+")(,.*)?")
		if err != nil {
			return nil, err
		}

		selectors = append(selectors, selector(input, m))
	}
	return selectors, nil
}

func selector(name string, matchers ...*labels.Matcher) []*labels.Matcher {
	return append(matchers, equal("__name__", name))
}

func equal(label, value string) *labels.Matcher {
	return labels.MustNewMatcher(labels.MatchEqual, label, value)
}
