package series

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Class is the quantity that a series measures.
type Class string

// The classes.
const (
	Unknown      Class = "unknown"
	Latency      Class = "latency"
	Errors       Class = "errors"
	Availability Class = "availability"
	Traffic      Class = "traffic"
	CPU          Class = "cpu"
	Memory       Class = "memory"
	Disk         Class = "disk"
	Network      Class = "network"
	Pool         Class = "pool"
	Lag          Class = "lag"
	// Limit is a configured or descriptive value, such as a quota or an uptime. It is no symptom.
	Limit Class = "limit"
)

// Direction is the sign of a harmful change.
type Direction int

// The directions.
const (
	Down   Direction = -1
	Either Direction = 0
	Up     Direction = 1
)

// Meaning is the interpretation of a series.
type Meaning struct {
	Class   Class
	Harmful Direction
	// Client is true if the series describes outgoing calls.
	Client bool
	// Quantile is the quantile of a latency. It is 0 for a mean or an unspecified statistic.
	Quantile float64
	// Indirect is true if the series also changes for reasons unrelated to its class, as the size of
	// the page cache or the number of open connections does.
	Indirect bool

	scope scope
}

// scope is the object of a resource metric.
type scope int

const (
	processScope scope = iota
	systemScope        // the operating system, which may or may not be shared
	nodeScope          // a machine that is shared with other services
)

// Vocabularies in the syntax of words.has.
const (
	descriptiveTerms = "uptime info version timestamp created start+time boot+time last+seen stddev bucket"
	limitTerms       = "limit quota capacity allocatable spec desired cpu+request memory+request " +
		"resource+request cpu+count connection+max conn+max pool+max memory+max fd+max idle+min mem+total"
	usageTerms = "utilization util usage used percent pct ratio exceeded"
	errorTerms = "error err errored failure failed fail fault 5xx http5xx exception panic timeout rejected " +
		"refused unavailable unsuccessful"
	latencyTerms = "latency latencies lat duration delay elapsed rt rtt response+time resp+time " +
		"responsetime request+time processing+time service+time query+time handling+second"
	trafficTerms = "request req call rps qps tps rpm ops throughput load workload traffic invocation " +
		"transaction queries handled response"
	memoryTerms = "memory mem heap rss memstats oom swap working+set"
	spareTerms  = "free freeable available avail idle remaining balance"
)

// Classify interprets an OTLP metric by its name, unit and attributes. It recognizes the semantic
// conventions and the words that Prometheus exporters, cloud providers and applications commonly use.
func Classify(s *evidence.Series) Meaning {
	name := split(nameWithoutEntity(s))
	qualifiers := qualifiersOf(s.Attributes)
	m := Meaning{Class: classOf(name), Harmful: Up}
	if m.Class == Unknown && len(qualifiers) > 0 {
		m.Class = classOf(slices.Concat(name, qualifiers))
	}
	all := slices.Concat(name, qualifiers)
	if m.Class == Traffic && secondsPer(s.Unit) > 0 || m.Class == Unknown && secondsPer(s.Unit) > 0 && len(s.Counts) > 0 {
		m.Class = Latency
	}
	if m.Class == Latency && all.last().has("count") {
		m.Class = Traffic
	}
	m.Client = s.Peer != "" || all.has("client outbound outgoing egress upstream") || s.Attributes["reporter"] == "source"

	switch m.Class {
	case Latency:
		m.Quantile = all.quantile()
	case Availability:
		m.Harmful = Down
	case Traffic, Unknown, Limit:
		m.Harmful = Either
	case CPU, Memory, Disk, Network, Pool:
		m.scope = scopeOf(name)
		m.Indirect = isIndirect(m.Class, all)
		if all.has(spareTerms) {
			m.Harmful = Down
		}
	}
	return m
}

// classOf tests specific words before general ones: the duration of a garbage collection is not a
// request latency, and a page fault is not a failed request.
func classOf(name words) Class {
	switch {
	case name.has(descriptiveTerms), name.has(limitTerms) && !name.has(usageTerms):
		return Limit
	case name.has("cpu millicore eventloop event+loop loadavg load+average node+load system+load schedule+duration"):
		return CPU
	case name.has(memoryTerms), name.has("gc garbage paging page+fault"):
		return Memory
	case name.has("disk diskio fs filesystem blkio iops io+byte storage+space"):
		return Disk
	case name.has("lag backlog queue+depth queue+size queue+length message+age message+visible message+ready iterator+age"):
		return Lag
	case name.has("pool hikaricp db+connection database+connection sql+connection"):
		return Pool
	case name.has("network net tcp udp socket packet rx+byte tx+byte") && !name.has("request http"):
		return Network
	case name.has("size byte active inflight flight concurrent 4xx"):
		return Unknown
	case name.has(latencyTerms), name.has("request+second") && !isPerSecond(name):
		return Latency
	case name.has(errorTerms):
		return Errors
	case name.has("availability success+rate success+ratio success+percent success+pct successrate probe+success"),
		slices.Equal(name.last(), words{"up"}):
		return Availability
	case name.has("p50 p75 p90 p95 p99"):
		return Latency
	case name.has(trafficTerms):
		return Traffic
	}
	return Unknown
}

// isPerSecond distinguishes "requests_per_second" from "seconds_per_request".
func isPerSecond(name words) bool {
	i := slices.Index(name, "per")
	return i >= 0 && name[i:].has("second")
}

func isIndirect(class Class, name words) bool {
	switch class {
	case CPU:
		return name.has("delay lag duration period") && !name.has("throttled")
	case Memory:
		return name.has("gc garbage paging fault failure cache cached virtual committed space allocated allocation heap+available")
	case Network:
		return !name.has("drop dropped loss lost retransmit retransmission retrans error err rtt latency delay p50 p90 p95 p99")
	case Pool:
		return !name.has("pending wait waiting timeout acquire queued")
	}
	return false
}

func scopeOf(name words) scope {
	switch {
	case name.has("container pod process heap eventloop"):
		return processScope
	case name.has("node machine"):
		return nodeScope
	case name.has("system host"):
		return systemScope
	}
	return processScope
}

// nameWithoutEntity removes the name of the service from the start of a metric name, so that
// "memory-store_latency" is a latency.
func nameWithoutEntity(s *evidence.Series) string {
	rest, ok := strings.CutPrefix(s.Name, entity.ServiceName(s.Entity))
	if ok && strings.IndexAny(rest, "._-/:") == 0 && classOf(split(rest)) != Unknown {
		return rest
	}
	return s.Name
}

// qualifiersOf returns the words of the attributes that select a statistic or a state.
func qualifiersOf(attributes map[string]string) words {
	var qualifiers words
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		if split(key).has("quantile percentile stat statistic agg aggregation state mode metric side span+kind") {
			qualifiers = append(qualifiers, split(attributes[key])...)
		}
	}
	return qualifiers
}

// outcomeOf reports whether the attributes describe failed requests, and whether they have a status
// at all. Like the semantic conventions for servers, it does not count the client's mistakes.
func outcomeOf(attributes map[string]string) (failed, known bool) {
	for key, value := range attributes {
		switch name := split(key); {
		case name.has("error"):
			known = true
			failed = failed || value != "" && value[0] != '4' && !split(value).has("false none 0")
		case name.has("success"):
			known = true
			failed = failed || value == "false"
		case name.last().has("status code outcome result") || name.has("status+class code+class"):
			known = true
			failed = failed || isFailure(name, value)
		}
	}
	return failed, known
}

func isFailure(key words, status string) bool {
	code, err := strconv.Atoi(status)
	switch {
	case err != nil:
		value := split(status)
		return (value.has(errorTerms) || value.has("internal deadline")) && !value.has("client precondition")
	case key.has("grpc rpc"):
		// Unknown, DeadlineExceeded, Unimplemented, Internal, Unavailable and DataLoss.
		return slices.Contains([]int{2, 4, 12, 13, 14, 15}, code)
	}
	return code >= 500 && code < 600
}

// secondsPer returns the length of a unit of time, or 0 for any other unit.
func secondsPer(unit string) float64 {
	switch strings.ToLower(unit) {
	case "s", "sec", "seconds":
		return 1
	case "ms", "millis", "milliseconds":
		return 1e-3
	case "us", "µs", "microseconds":
		return 1e-6
	case "ns", "nanoseconds":
		return 1e-9
	}
	return 0
}
