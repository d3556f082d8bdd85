package snapshot

import (
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// productPattern separates the unidentified dependencies of a service, and bounds their number.
var productPattern = regexp.MustCompile(`(?i)mongo|memcache|redis|postgres|mysql|cassandra|elasticsearch|dynamo`)

// addUnidentified sets the peer of each unidentified call in out, which is parallel to traces, and
// returns the new edges. It skips span names that have a peer in some trace, because their callee is
// probably down.
func addUnidentified(traces []*Trace, out []evidence.Trace, entities *directory) (edges []evidence.Edge) {
	type site struct{ caller, name string }
	peers := map[site]string{} // "" if identified

	for _, t := range traces {
		for i := range t.Spans {
			if s := &t.Spans[i]; s.Peer != "" {
				peers[site{s.Entity, s.Name}] = ""
			}
		}
	}

	for n, t := range traces {
		if len(t.unidentified) > 0 {
			out[n].Spans = slices.Clone(out[n].Spans)
		}

		for _, i := range t.unidentified {
			s := &out[n].Spans[i]
			peer, known := peers[site{s.Entity, s.Name}]
			if !known {
				product := strings.ToLower(productPattern.FindString(s.Name))
				peer = entities.add(entity.Unidentified(s.Entity, product), evidence.External)
				peers[site{s.Entity, s.Name}] = peer
				edges = append(edges, evidence.Edge{Caller: s.Entity, Callee: peer})
			}

			s.Peer = peer
		}
	}
	return edges
}
