package derive

import (
	"regexp"
	"slices"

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
func Owner(ls labels.Labels) (signal handoffv1.Signal, serviceID string, ok bool) {
	switch name := ls.Get("__name__"); {
	case name == logRecords:
		return handoffv1.Signal_SIGNAL_LOGS, ls.Get(spanseries.Service), true
	case slices.Contains(serviceInputs, name):
		return handoffv1.Signal_SIGNAL_TRACES, ls.Get(spanseries.Service), true
	case !slices.Contains(edgeInputs, name):
		return 0, "", false
	case ls.Get(spanseries.ClientKind) == "":
		return handoffv1.Signal_SIGNAL_TRACES, ls.Get(spanseries.Client), true
	default:
		return handoffv1.Signal_SIGNAL_TRACES, ls.Get(spanseries.Server), true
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
// the named series that involve a service filter. They may select more.
func Inputs(name, service string) (selectors [][]*labels.Matcher, err error) {
	input, by := definitions[name].input, []string{spanseries.Service}
	if (Key{Name: name}).IsEdge() {
		by = []string{spanseries.Client, spanseries.Server}
	}
	if name == EdgeFanout {
		selectors = append(selectors, selector(spanseries.InstanceRequests))
	}
	if service == "" {
		return append(selectors, selector(input)), nil
	}

	quote := func(name string) string { return regexp.QuoteMeta(entity.Service{Name: name}.ID()) }
	for _, label := range by {
		m, err := labels.NewMatcher(labels.MatchRegexp, label, "("+quote(service)+"|"+quote(entity.ServiceName(service))+")(,.*)?")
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
