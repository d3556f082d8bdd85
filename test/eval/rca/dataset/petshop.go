package dataset

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/triflow/triflow/test/eval/rca/grade"
)

const (
	petShopInterval = 5 * time.Minute
	// petShopHistory is the number of normal samples before an issue: 8 hours.
	petShopHistory       = 96
	petShopNormalWindows = 5
)

// petShop converts SCENARIO/SPLIT/ISSUE with target.json and metrics.csv.gz. The normal data in
// SCENARIO/noissue was recorded months later, so it is shifted to end just before the issue.
type petShop struct {
	// graph adds SCENARIO/graph.csv in the format of the Collector's service graph connector.
	graph bool
	// raw uses the source's metric names, without units.
	raw bool
}

func petShopSets(dir string) []Set {
	cases := func(p petShop) []Case { return casesWith(dir, "*/*/*/target.json", p.load) }
	main := Set{Name: "petshop", Cases: cases(petShop{})}

	for window := range petShopNormalWindows {
		for _, c := range casesWith(dir, "*/noissue/metrics.csv.gz", func(dir string) (*Data, error) { return petShop{}.loadNormal(dir, window) }) {
			c.Name += fmt.Sprint("_", window)
			main.Cases = append(main.Cases, c)
		}
	}
	return []Set{main, variant("petshop-graph", cases(petShop{graph: true})), variant("petshop-raw", cases(petShop{raw: true}))}
}

// petShopTable holds samples whose first cell is a time, and the three header rows.
type petShopTable struct {
	nodes, metrics, statistics []string
	samples                    [][]string
}

func readPetShopTable(dir string) (petShopTable, error) {
	t, err := ReadTable(dir, "metrics.csv.gz")
	if err != nil {
		return petShopTable{}, err
	}
	if len(t.Rows) < 4 {
		return petShopTable{}, fmt.Errorf("%s: no samples", dir)
	}
	return petShopTable{t.Header, t.Rows[0], t.Rows[1], t.Rows[3:]}, nil
}

func (p petShop) load(dir string) (*Data, error) {
	var label struct {
		Target struct {
			Metric    string
			Timestamp int64
		}
		Cause struct{ Node string } `json:"root_cause"`
	}
	if err := readJSON(filepath.Join(dir, "target.json"), &label); err != nil {
		return nil, err
	}

	issue, err := readPetShopTable(dir)
	if err != nil {
		return nil, err
	}

	scenario := filepath.Dir(filepath.Dir(dir))
	normal, err := readPetShopTable(filepath.Join(scenario, "noissue"))
	if err != nil {
		return nil, err
	}

	normal.samples = normal.samples[max(0, len(normal.samples)-petShopHistory):]
	b, start := newBuilder(time.Hour), unixSeconds(issue.samples[0][0])
	p.addSamples(b, normal, start.Add(-time.Duration(len(normal.samples))*petShopInterval))
	p.addSamples(b, issue, start)
	if p.graph {
		if err := addPetShopGraph(b, scenario); err != nil {
			return nil, err
		}
	}

	fault := grade.Fault{Name: label.Target.Metric, Service: label.Cause.Node, Start: time.Unix(label.Target.Timestamp, 0), End: b.end}
	// A sample has the time of the start of its interval, so a fault can appear two intervals early.
	return b.finish(grade.Truth{Faults: []grade.Fault{fault}, Interval: 2 * petShopInterval})
}

func (p petShop) loadNormal(dir string, window int) (*Data, error) {
	t, err := readPetShopTable(dir)
	if err != nil {
		return nil, err
	}

	length := len(t.samples) / petShopNormalWindows
	t.samples = t.samples[window*length:][:length]
	b := newBuilder(time.Hour)
	p.addSamples(b, t, unixSeconds(t.samples[0][0]))
	return b.finish(grade.Truth{})
}

func (p petShop) addSamples(b *builder, t petShopTable, start time.Time) {
	for column := 1; column < len(t.nodes); column++ {
		m := p.metric(t.metrics[column], t.statistics[column])
		for i, row := range t.samples {
			b.gauge(resource{service: t.nodes[column]}, m, start.Add(time.Duration(i)*petShopInterval), Number(row[column]))
		}
	}
}

func (p petShop) metric(name, statistic string) metric {
	switch {
	case p.raw:
		return metric{name: name + "." + statistic}
	case name == "requests":
		return metric{name: "http.server.request.count", unit: "{request}"}
	case name == "availability":
		return percentage("http.server.availability")
	}
	return serverDuration().with("quantile", quantiles()[statistic])
}

// addPetShopGraph adds one request per second to each edge, because the source has no counts.
func addPetShopGraph(b *builder, scenario string) error {
	t, err := ReadTable(scenario, "graph.csv")
	created := b.start.Add(-petShopInterval)
	for _, row := range t.Rows {
		for i, cell := range row[1:] {
			if Number(cell) == 0 {
				continue
			}

			m := metric{name: "traces_service_graph_request_total"}.with("client", row[0], "server", t.Header[i+1])
			for at := b.start; !at.After(b.end); at = at.Add(petShopInterval) {
				b.counter(resource{service: "otelcol"}, m, created, at, at.Sub(created).Seconds())
			}
		}
	}
	return err
}
