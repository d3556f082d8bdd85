package rca_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// fleetWithRollouts returns a fleet with harmless rollouts of three services.
func fleetWithRollouts() *fleet {
	f := newFleet(1)
	f.canary("web", defect{})
	f.canary("prices", defect{})
	f.roll("catalog", 40, defect{})
	return f
}

func TestRolloutsAreJudgedByTheirInstances(t *testing.T) {
	canary := func(d defect) func(*fleet) { return func(f *fleet) { f.canary("pay", d) } }
	roll := func(interval float64, d defect) func(*fleet) { return func(f *fleet) { f.roll("pay", interval, d) } }
	outage := func(f *fleet) {
		for _, p := range f.pods["pay"] {
			p.defect = defect{errors: 0.3, from: rolloutStart + 20}
		}
	}
	all, gauges := []int{5, 15, 60}, []int{15, 60}
	for _, test := range []struct {
		name  string
		steps []int
		apply func(*fleet)
		want  string
	}{
		{"harmless canary", all, canary(defect{}), ""},
		{"harmless rolling update", all, roll(40, defect{}), ""},
		{"harmless replacement", all, roll(0, defect{}), ""},
		{"errors", all, canary(defect{errors: 0.4}), "pay/bad_deploy"},
		{"rare errors", all, canary(defect{errors: 0.1}), "pay/bad_deploy"},
		{"late errors", all, canary(defect{errors: 0.4, from: rolloutStart + 240}), "pay/bad_deploy"},
		{"delay", all, canary(defect{delay: 0.3}), "pay/bad_deploy"},
		{"CPU usage", gauges, canary(defect{cpu: 0.8}), "pay/bad_deploy"},
		{"leak", all, canary(defect{leak: 2}), "pay/bad_deploy"},
		{"slow rolling update", all, roll(150, defect{delay: 0.3}), "pay/bad_deploy"},
		{"faulty replacement", all, roll(0, defect{errors: 0.4}), "pay/bad_deploy"},
		{"outage of an unchanged service", all, outage, "pay/errors"},
		{"outage of both versions", all, func(f *fleet) {
			f.canary("pay", defect{})
			outage(f)
		}, "pay/errors"},
		{"faulty old pod", all, func(f *fleet) {
			f.canary("pay", defect{})
			f.pods["pay"][1].defect = defect{errors: 0.4, from: rolloutStart + 20}
		}, "pay/bad_instance pay-1"},
		{"one faulty new pod", all, func(f *fleet) {
			f.canary("pay", defect{})
			f.canary("pay", defect{delay: 0.3})
		}, "pay/bad_instance pay-4"},
		{"old pods that ended in a rollout", all, func(f *fleet) {
			f.canary("pay", defect{errors: 0.3, from: rolloutStart + 300})
			f.canary("pay", defect{errors: 0.3, from: rolloutStart + 300})

			for _, old := range f.pods["pay"][:3] {
				old.end = rolloutStart + 280
			}
		}, "pay/errors"},
		{"pod that ended before the fault", all, func(f *fleet) {
			outage(f)
			f.pods["pay"][0].end = rolloutStart - 30
		}, "pay/errors"},
	} {
		for _, step := range test.steps {
			t.Run(fmt.Sprintf("%s every %d s", test.name, step), func(t *testing.T) {
				f := fleetWithRollouts()
				test.apply(f)
				var causes []string
				for _, incident := range rca.Analyze(f.snapshot(step), rca.Model{}) {
					require.NotEmpty(t, incident.Diagnosis.Causes)
					c := incident.Diagnosis.Causes[0]
					causes = append(causes, strings.Join(slices.Insert(c.Instances, 0, c.Entity+"/"+string(c.Kind)), " "))
				}

				// Without a call graph, nothing tells the origin of errors from its callers. No deploy must be blamed.
				if step != 5 && (test.want == "pay/errors" || test.want == "pay/bad_instance pay-1") {
					require.Regexp(t, `^((pay|orders|web)/errors|`+test.want+`)$`, strings.Join(causes, ", "))
					return
				}

				require.Equal(t, test.want, strings.Join(causes, ", "))
			})
		}
	}
}

func TestOnlyAComparisonIsDirectEvidenceOfADeploy(t *testing.T) {
	for interval, isCompared := range map[float64]bool{0: false, 150: true} {
		f := fleetWithRollouts()
		f.roll("pay", interval, defect{errors: 0.4})
		d := rca.Analyze(f.snapshot(5), rca.Model{})[0].Diagnosis
		require.Equal(t, "2", d.Causes[0].Version)
		require.Equal(t, isCompared, strings.Contains(d.Causes[0].Explanation, "Only version 2 of pay has the harm"))
	}
}

func TestEarlierVersionOfAReusedInstanceIsNotImplicated(t *testing.T) {
	f := newFleet(1)
	f.pods["pay"][0].version = "4"
	f.pods["pay"][0].defect = defect{errors: 0.4, from: rolloutStart}

	deploy := func(second float64, from, to string) {
		f.changes = append(f.changes, evidence.Change{
			Time: fleetTime(second), Kind: evidence.Deploy, Entity: "pay", Instance: "pay-0", Previous: from, Version: to,
		})
	}
	deploy(350, "1", "2")
	deploy(400, "2", "1")
	deploy(450, "1", "3")
	deploy(500, "3", "1")
	deploy(rolloutStart, "1", "4")

	incidents := rca.Analyze(f.snapshot(5), rca.Model{})
	require.Len(t, incidents, 1)

	implicated := map[string]bool{}
	for _, c := range incidents[0].Diagnosis.Changes {
		implicated[c.Previous+" to "+c.Version] = c.Implicated
	}
	require.Equal(t, map[string]bool{"1 to 2": false, "2 to 1": false, "1 to 3": false, "3 to 1": false, "1 to 4": true}, implicated)
}
