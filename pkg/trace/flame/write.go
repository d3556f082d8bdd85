package flame

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/google/pprof/profile"
)

// ns rounds to integer nanoseconds.
func ns(f float64) int64 { return int64(math.Round(f)) }

// stacks visits each node with the indexes of its stack, outermost first. visit must not retain
// stack.
func (p Profile) stacks(visit func(n *Node, stack []int)) {
	var stack []int
	for i := range p.Nodes {
		stack = append(stack[:p.Nodes[i].Depth], i)
		visit(&p.Nodes[i], stack)
	}
}

// Folded writes the folded stack format with self times in nanoseconds. A diff has two columns:
// baseline and current.
func (p Profile) Folded(w io.Writer) error {
	out := bufio.NewWriter(w)
	clean := strings.NewReplacer(";", ":", "\n", " ", "\r", " ")
	var names []string // of the current stack
	for _, n := range p.Nodes {
		names = append(names[:n.Depth], clean.Replace(n.String()))
		if ns(n.Self) == 0 && ns(n.BaselineSelf) == 0 {
			continue
		}
		fmt.Fprint(out, strings.Join(names, ";"))
		if p.Compared {
			fmt.Fprintf(out, " %d", ns(n.BaselineSelf))
		}
		fmt.Fprintf(out, " %d\n", ns(n.Self))
	}
	return out.Flush()
}

// PProf writes a gzipped pprof profile of span counts and times. In a diff, times are deltas.
func (p Profile) PProf(w io.Writer) error {
	out := &profile.Profile{
		SampleType:        []*profile.ValueType{{Type: "spans", Unit: "count"}, {Type: "time", Unit: "nanoseconds"}},
		DefaultSampleType: "time",
	}
	locations := make(map[Frame]*profile.Location)
	at := make([]*profile.Location, len(p.Nodes))
	p.stacks(func(n *Node, stack []int) {
		location := locations[n.Frame]
		if location == nil {
			id := uint64(len(locations) + 1)
			f := &profile.Function{ID: id, Name: n.String(), SystemName: n.String(), Filename: n.Service}
			location = &profile.Location{ID: id, Line: []profile.Line{{Function: f}}}
			locations[n.Frame] = location
			out.Function = append(out.Function, f)
			out.Location = append(out.Location, location)
		}

		at[stack[len(stack)-1]] = location
		s := &profile.Sample{Value: []int64{ns(n.Spans), ns(n.Self) - ns(n.BaselineSelf)}}
		for k := range stack {
			s.Location = append(s.Location, at[stack[len(stack)-1-k]])
		}

		out.Sample = append(out.Sample, s)
	})
	return out.Write(w)
}

// speedscope is the file format of https://www.speedscope.app.
type speedscope struct {
	Schema   string             `json:"$schema"`
	Exporter string             `json:"exporter"`
	Shared   speedscopeShared   `json:"shared"`
	Profiles []speedscopeEvents `json:"profiles"`
}

type speedscopeShared struct {
	Frames []speedscopeFrame `json:"frames"`
}

type speedscopeFrame struct {
	Name string `json:"name"`
	File string `json:"file"`
}

type speedscopeEvents struct {
	Type   string            `json:"type"`
	Name   string            `json:"name"`
	Unit   string            `json:"unit"`
	Start  int64             `json:"startValue"`
	End    int64             `json:"endValue"`
	Events []speedscopeEvent `json:"events"`
}

type speedscopeEvent struct {
	Type  string `json:"type"`
	Frame int    `json:"frame"`
	At    int64  `json:"at"`
}

// Speedscope writes the profile for https://www.speedscope.app, omitting baseline values.
func (p Profile) Speedscope(w io.Writer) error {
	events := speedscopeEvents{Type: "evented", Name: "span time", Unit: "nanoseconds", Events: []speedscopeEvent{}}
	frames := []speedscopeFrame{}
	numbers := make(map[Frame]int)
	now := 0.0
	var open []int
	leave := func(depth int) {
		for len(open) > depth {
			events.Events = append(events.Events, speedscopeEvent{"C", open[len(open)-1], ns(now)})
			open = open[:len(open)-1]
		}
	}
	for i := range p.Nodes {
		n := &p.Nodes[i]
		leave(n.Depth)
		at, known := numbers[n.Frame]
		if !known {
			at = len(frames)
			numbers[n.Frame] = at
			frames = append(frames, speedscopeFrame{n.String(), n.Service})
		}

		events.Events = append(events.Events, speedscopeEvent{"O", at, ns(now)})
		open = append(open, at)
		now += n.Self
	}
	leave(0)

	events.End = ns(now)
	return json.NewEncoder(w).Encode(speedscope{
		Schema: "https://www.speedscope.app/file-format-schema.json", Exporter: "triflow",
		Shared: speedscopeShared{frames}, Profiles: []speedscopeEvents{events},
	})
}
