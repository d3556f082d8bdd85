package signaltest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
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
			require.Equal(t, result.Likely, i.Diagnosis.Verdict, "no old instance ran at the same time")
		}
	}
}

func TestCauseFollowsTheFailingVersion(t *testing.T) {
	good, bad := release{"1", 0, 100}, release{"2", 100, 140}
	for name, test := range map[string]struct {
		releases []release
		end      int
		want     string
	}{
		"faulty fix":           {[]release{good, bad, {"3", 130, ongoing}}, ongoing, "3"},
		"faulty canary":        {[]release{{"1", 0, ongoing}, bad, {"3", 130, ongoing}}, ongoing, "3"},
		"two faulty fixes":     {[]release{good, bad, {"3", 130, 180}, {"4", 175, ongoing}}, ongoing, "4"},
		"second fix works":     {[]release{good, bad, {"3", 130, 180}, {"4", 175, ongoing}}, 180, "3"},
		"back to the first":    {[]release{good, bad, {"3", 130, 180}, {"2", 175, ongoing}}, ongoing, "2"},
		"working fix":          {[]release{good, bad, {"3", 130, ongoing}}, 140, "2"},
		"prompt working fix":   {[]release{good, bad, {"3", 110, ongoing}}, 140, "2"},
		"slow rollout of fix":  {[]release{good, {"2", 100, ongoing}, {"3", 130, ongoing}}, ongoing, "2"},
		"ineffective rollback": {[]release{good, bad, {"1", 130, ongoing}}, ongoing, "2"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(240)
			s.chain(constant(5), healthy("web"), healthy("api").failing(0.6, 100, test.end))
			s.deploy("api", test.releases...)
			incidents := s.analyze()
			check(t, incidents, outcome{"api", 100, test.end})
			cause := incidents[0].Diagnosis.Causes[0]
			require.Equal(t, knowledge.BadDeploy, cause.Kind)
			require.Equal(t, test.want, cause.Version)
			if test.want != "2" {
				require.Contains(t, cause.Explanation, "began with version 2 and continued on version "+test.want)
			}
		})
	}
}

func TestCauseFollowsAReportedVersionWithoutInstances(t *testing.T) {
	for name, test := range map[string]struct {
		previous, fix string
		end           int
		want          string
	}{
		"faulty fix":           {previous: "1", fix: "3", end: ongoing, want: "3"},
		"slow rollout of fix":  {previous: "1", fix: "3", end: 600, want: "2"},
		"ineffective rollback": {previous: "1", fix: "1", end: ongoing, want: "2"},
		"possible rollback":    {fix: "1", end: ongoing, want: "2"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(840)
			s.chain(constant(5), healthy("web"), healthy("api").failing(0.6, 100, test.end))
			s.Changes = []evidence.Change{
				{Time: at(100), Kind: evidence.Deploy, Entity: "api", Version: "2", Previous: test.previous},
				{Time: at(160), Kind: evidence.Deploy, Entity: "api", Version: test.fix},
			}

			incidents := s.analyze()
			require.Len(t, incidents, 1)
			require.Equal(t, test.want, incidents[0].Diagnosis.Causes[0].Version)
		})
	}
}

func TestWorkingFixIsNotBlamedInALongerWindow(t *testing.T) {
	s := newSystem(240)
	s.chain(constant(5), healthy("web"), healthy("api").failing(0.6, 100, 180))
	s.deploy("api", release{"1", 0, 100}, release{"2", 100, 180}, release{"3", 130, ongoing})
	d := rca.Diagnose(&s.Snapshot, evidence.Range{Start: at(100), End: at(240)}, "", rca.Model{})
	require.Equal(t, "2", d.Causes[0].Version)
}

func TestDeployIsBlamedInARangeWithoutBaseline(t *testing.T) {
	s := newSystem(180)
	s.chain(constant(5), healthy("web"), healthy("api").failing(0.6, 100, ongoing))
	s.deploy("api", release{"1", 0, 100}, release{"2", 100, ongoing})

	for _, start := range []int{-200, 0, 10, 20} {
		for _, service := range []string{"", "web", "api"} {
			t.Run(fmt.Sprint(start, service), func(t *testing.T) {
				d := rca.Diagnose(&s.Snapshot, evidence.Range{Start: at(start), End: at(180)}, service, rca.Model{})
				require.NotEmpty(t, d.Causes)
				require.Equal(t, knowledge.BadDeploy, d.Causes[0].Kind, d.Changes)
				require.Equal(t, "2", d.Causes[0].Version)
			})
		}
	}
}

func TestDiagnosedRangeStartsWithTheData(t *testing.T) {
	s := newSystem(180)
	s.chain(constant(5), healthy("web"), healthy("api"))

	d := rca.Diagnose(&s.Snapshot, evidence.Range{Start: at(-200), End: at(180)}, "", rca.Model{})
	require.Empty(t, d.Causes)
	require.Equal(t, at(0), d.Window.Fault.Start)
}
