package reports

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/test/harness/replay"
)

// historyEntry is an abbreviated OTLP request that recurs in the past of a report. Attributes are
// objects, IDs are names, "ms" has the times of a span or event, and {"from", "to", "noise"} is a number that
// moves during a period.
type historyEntry struct {
	// During has periods in seconds from the start of the test.
	During   [][2]float64
	Interval float64 `json:"every_s"`
	Rate     float64 `json:"per_s"`
	JSON     map[string]any
}

// historyCopy is one occurrence of an entry.
type historyCopy struct {
	name              string
	since, at         time.Time
	progress, stretch float64
	random            *rand.Rand
	body              map[string]any
}

// copiesPerRequest is the number of copies whose telemetry is sent together.
const copiesPerRequest = 100

// sendHistory sends the entries in time order, so that they end at end.
func sendHistory(server *replay.Server, entries []historyEntry, end time.Time) error {
	for batch := range slices.Chunk(historyCopies(entries, end), copiesPerRequest) {
		if err := sendCopies(server, batch); err != nil {
			return err
		}
	}
	return nil
}

// sendCopies sends one request per signal.
func sendCopies(server *replay.Server, copies []historyCopy) error {
	signals := map[string]string{"resourceSpans": "traces", "resourceMetrics": "metrics", "resourceLogs": "logs"}
	for _, field := range slices.Sorted(maps.Keys(signals)) {
		var resources []any
		for _, c := range copies {
			own, _ := c.expand(c.body[field], field).([]any)
			resources = append(resources, own...)
		}
		if len(resources) == 0 {
			continue
		}

		body, err := json.Marshal(map[string]any{field: resources})
		if err != nil {
			return err
		}
		if err := server.Export("/v1/"+signals[field], "application/json", body); err != nil {
			return err
		}
	}
	return nil
}

func historyCopies(entries []historyEntry, end time.Time) (copies []historyCopy) {
	at := func(seconds float64) time.Time { return end.Add(time.Duration(seconds * float64(time.Second))) }
	for i, e := range entries {
		random := rand.New(rand.NewPCG(1, uint64(i)))
		for _, period := range e.During {
			for t := period[0]; t < period[1]; {
				c := historyCopy{
					name: fmt.Sprint(i, t), since: end.Add(-24 * time.Hour), at: at(t), stretch: 1,
					progress: (t - period[0]) / (period[1] - period[0]), random: random, body: e.JSON,
				}
				t += e.Interval
				if e.Rate > 0 {
					c.stretch = math.Exp(0.25 * random.NormFloat64())
					t += random.ExpFloat64() / e.Rate
				}

				copies = append(copies, c)
			}
		}
	}
	slices.SortStableFunc(copies, func(a, b historyCopy) int { return a.at.Compare(b.at) })
	return copies
}

// expand returns the plain OTLP/JSON of the value of a key.
func (c historyCopy) expand(value any, key string) any {
	switch v := value.(type) {
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = c.expand(v[i], key)
		}
		return out
	case map[string]any:
		return c.expandObject(v, key)
	}

	hash := sha256.Sum256(fmt.Append(nil, c.name, value))
	if key == "traceId" {
		return hex.EncodeToString(hash[:16])
	} else if strings.HasSuffix(key, "panId") {
		return hex.EncodeToString(hash[:8])
	}
	return value
}

func (c historyCopy) expandObject(object map[string]any, key string) any {
	if key == "attributes" {
		return objectAttributes(object)
	}
	if from, ok := object["from"].(float64); ok {
		noise, _ := object["noise"].(float64)
		to, _ := cmp.Or(object["to"], object["from"]).(float64)
		number := from + (to-from)*c.progress + noise*(2*c.random.Float64()-1)
		if key == "asInt" {
			return strconv.Itoa(int(math.Round(number)))
		}
		return number
	}

	out := map[string]any{}
	for _, name := range slices.Sorted(maps.Keys(object)) { // the order determines the noise
		out[name] = c.expand(object[name], name)
	}

	delete(out, "ms")

	switch ms := object["ms"].(type) {
	case []any: // a span
		out["startTimeUnixNano"] = c.timeAt(ms[0])
		out["endTimeUnixNano"] = c.timeAt(ms[1])
	case float64: // a span event
		out["timeUnixNano"] = c.timeAt(ms)
	}

	if key == "dataPoints" {
		out["startTimeUnixNano"] = nanos(c.since)
	}
	if key == "dataPoints" || key == "logRecords" {
		out["timeUnixNano"] = nanos(c.at)
	}
	return out
}

// timeAt returns the OTLP timestamp at an offset in milliseconds from the time of the copy.
func (c historyCopy) timeAt(offset any) string {
	milliseconds, _ := offset.(float64)
	return nanos(c.at.Add(time.Duration(milliseconds * c.stretch * float64(time.Millisecond))))
}

func nanos(t time.Time) string { return strconv.FormatInt(t.UnixNano(), 10) }

func objectAttributes(attributes map[string]any) (out []any) {
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		value := map[string]any{"stringValue": attributes[key]}
		if number, ok := attributes[key].(float64); ok {
			value = map[string]any{"intValue": strconv.Itoa(int(number))}
		}

		out = append(out, map[string]any{"key": key, "value": value})
	}
	return out
}
