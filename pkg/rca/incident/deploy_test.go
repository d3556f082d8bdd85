package incident_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/rank"
)

// release is a version that runs in (from, to].
type release struct {
	version  string
	from, to int
}

// deploy adds an instance for each release of an entity, and a change for each but the first.
func (s *system) deploy(entity string, releases ...release) {
	e := &s.Entities[slices.IndexFunc(s.Entities, func(e evidence.Entity) bool { return e.ID == entity })]
	for i, r := range releases {
		id := fmt.Sprint(entity, "-", i)
		e.Instances = append(e.Instances, evidence.Instance{ID: id, Version: r.version, Seen: evidence.Range{Start: at(r.from), End: at(min(r.to, s.end))}})
		if i > 0 {
			s.Changes = append(s.Changes, evidence.Change{
				Time: at(r.from), Kind: evidence.Deploy, Entity: entity, Instance: id, Version: r.version, Previous: releases[i-1].version,
			})
		}
	}
}

func TestSimultaneousDeploysAreSeparateIncidents(t *testing.T) {
	for _, test := range []struct{ services, interval int }{{5, 0}, {6, 5}, {12, 0}} {
		s := newSystem(180)
		var want []string
		for i := range test.services {
			name, start := fmt.Sprintf("api%02d", i), 100+i*test.interval
			s.chain(constant(5), healthy("web-"+name), healthy(name).failing(0.6, start, ongoing))
			s.deploy(name, release{"1", 0, start}, release{"2", start, ongoing})
			want = append(want, name)
		}
		incidents := s.analyze()
		checkCauses(t, incidents, want...)
		for _, i := range incidents {
			require.Equal(t, knowledge.BadDeploy, i.Diagnosis.Causes[0].Kind)
			require.Equal(t, rank.Confirmed, i.Diagnosis.Verdict)
		}
	}
}
