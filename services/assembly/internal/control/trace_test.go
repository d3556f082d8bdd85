package control

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// span describes a test span. Its ID is its 1-based position in the trace.
type span struct {
	parent     int
	service    string
	name       string
	kind       tree.Kind
	start, end uint64 // milliseconds; nested within earlier spans if both are 0
	flags      uint32
	state      string
	argument   string // empty if unknown
	url        string
	failed     bool
}

// fakeTrace implements Trace.
type fakeTrace struct {
	id    id.Trace
	spans []span
	tree  *tree.Tree
	// Converted in advance so that the accessors do not allocate.
	names, states [][]byte
}

// Flags of spans with a local parent.
const (
	sampledLocal   = flagRemoteKnown | flagSampled
	unsampledLocal = flagRemoteKnown
)

func trace(spans ...span) *fakeTrace {
	m := &fakeTrace{spans: spans}
	binary.BigEndian.PutUint64(m.id[:], 7)
	binary.BigEndian.PutUint64(m.id[8:], 0x00800000_00000000) // randomness at the midpoint of its range

	services := map[string]int32{}
	var in []tree.Span
	for i, s := range spans {
		if _, ok := services[s.service]; !ok {
			services[s.service] = int32(len(services))
		}
		if s.start == 0 && s.end == 0 {
			s.start, s.end = uint64(1000+i), uint64(1_000_000-i)
		}

		t := tree.Span{Start: s.start * 1e6, End: s.end * 1e6, Service: services[s.service], Kind: s.kind, Error: s.failed}
		binary.BigEndian.PutUint64(t.ID[:], uint64(i+1))
		binary.BigEndian.PutUint64(t.Parent[:], uint64(s.parent))
		in = append(in, t)
		m.names, m.states = append(m.names, []byte(s.name)), append(m.states, []byte(s.state))
	}

	m.tree = new(tree.Builder).Build(in)
	return m
}

func (ft *fakeTrace) ID() id.Trace             { return ft.id }
func (ft *fakeTrace) Tree() *tree.Tree         { return ft.tree }
func (ft *fakeTrace) ServiceID(i int32) string { return ft.spans[i].service }
func (ft *fakeTrace) Name(i int32) []byte      { return ft.names[i] }
func (ft *fakeTrace) Flags(i int32) uint32     { return ft.spans[i].flags }
func (ft *fakeTrace) State(i int32) []byte     { return ft.states[i] }

func (ft *fakeTrace) Argument(i int32) (uint64, bool) {
	return xxhash.Sum64String(ft.spans[i].argument), ft.spans[i].argument != ""
}

func (ft *fakeTrace) Text(i int32, _ ...string) string { return ft.spans[i].url }

// causes returns the causes of the faults in m.
func causes(m *fakeTrace) []Cause {
	var all []Cause
	for _, f := range new(Analyzer).Analyze(m).Faults {
		all = append(all, f.Cause)
	}
	return all
}
