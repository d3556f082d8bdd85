package kube

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

// pastRollout is a revision and the telemetry of its deleted pod, if from != to. Times are seconds
// after the start of the incident.
type pastRollout struct {
	tag, version      string
	created, from, to int
}

// timelineOf returns the timeline of rollouts, of which the last is current and at fault.
func timelineOf(kind string, rollouts []pastRollout) timeline {
	at := func(seconds int) time.Time { return time.Unix(1e9+int64(seconds), 0) }
	w := &workload{Kind: kind, Spec: workloadSpec{RevisionHistoryLimit: 10}}
	w.Name = "cart"
	in := planInput{workload: w, Request: action.Request{Incident: &diagnosisv1.Incident{StartTime: timestamppb.New(at(0))}}}
	var history []revision
	var reports []report
	for i, r := range rollouts {
		w.Spec.Template = podTemplate{
			"metadata": map[string]any{"labels": map[string]any{"version": "v2"}},
			"spec":     map[string]any{"containers": []any{map[string]any{"image": "cart:" + r.tag}}},
		}
		name := "cart-" + strings.Repeat("h", i+1)
		history = append([]revision{{name: name, number: int64(i + 1), created: at(r.created), template: w.Spec.Template}}, history...)
		in.Cause = &diagnosisv1.Cause{Version: r.version}
		pod := name + "-abcde"
		if kind == kindStatefulSet {
			pod = "cart-0"
		}
		if r.from != r.to {
			reports = append(reports, report{pod: pod, version: r.version, firstSeen: at(r.from), lastSeen: at(r.to)})
		}
	}
	return newTimeline(in, history, reports, nil)
}

func TestBaseline(t *testing.T) {
	for name, tc := range map[string]struct {
		rollouts []pastRollout
		want     string // an image or an error
	}{
		"latest of several":         {[]pastRollout{{"a", "0", -9000, -3900, -590}, {"b", "1", -600, -595, 5}, {"c", "2", -3, 0, 60}}, "cart:b"},
		"never ready":               {[]pastRollout{{"a", "1", -900, -895, 5}, {"typo", "", -600, 0, 0}, {"c", "2", -3, 0, 60}}, "cart:a"},
		"never ready, no version":   {[]pastRollout{{"a", "", -900, -895, 5}, {"typo", "", -6, 0, 0}, {"c", "", -3, 0, 60}}, "cart:a"},
		"reported but never ready":  {[]pastRollout{{"a", "1", -900, -895, 5}, {"b", "1.1", -600, -595, 5}, {"c", "2", -3, 0, 60}}, "cart:a"},
		"bad hotfix":                {[]pastRollout{{"1", "1", -40, -35, 5}, {"2", "2", -3, 0, 40}, {"3", "3", 35, 40, 90}}, "cart:1"},
		"immediate bad hotfix":      {[]pastRollout{{"1", "1", -40, -35, 5}, {"2", "2", -8, -5, 10}, {"3", "3", 5, 10, 90}}, "cart:1"},
		"hotfix after a slow onset": {[]pastRollout{{"1", "1", -9000, -3900, -590}, {"2", "2", -600, -595, 40}, {"3", "3", 35, 40, 90}}, "cart:1"},
		"hotfix without telemetry":  {[]pastRollout{{"1", "1", -9000, 0, 0}, {"2", "2", -600, 0, 0}, {"3", "3", 35, 0, 0}}, "cart:1"},
		"constant label":            {[]pastRollout{{"v1", "v1", -900, -895, 5}, {"v2", "v2", -3, 0, 60}}, "cart:v1"},
		"constant label only":       {[]pastRollout{{"v1", "v1", -900, 0, 0}, {"v2", "v2", -3, 0, 0}}, "cart:v1"},
		"no evidence":               {[]pastRollout{{"a", "", -900, 0, 0}, {"b", "", -600, 0, 0}, {"c", "2", -3, 0, 60}}, "does not show which revision"},
		"only recent revisions":     {[]pastRollout{{"2", "2", -3, 0, 40}, {"3", "3", 35, 40, 90}}, "no revision of an earlier version"},
		"mutable tag":               {[]pastRollout{{"a", "0", -9000, -3900, -590}, {"latest", "1", -600, -595, 5}, {"latest", "2", -3, 0, 60}}, "same pod template"},
	} {
		for _, kind := range []string{kindDeployment, kindStatefulSet} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				if got, err := timelineOf(kind, tc.rollouts).baseline(); strings.HasPrefix(tc.want, "cart:") {
					require.NoError(t, err)
					require.Equal(t, []string{tc.want}, got.template.images())
				} else {
					require.ErrorIs(t, err, action.ErrRefused)
					require.ErrorContains(t, err, tc.want)
				}
			})
		}
	}
}

func TestRollbackWithoutVersionRequiresTrigger(t *testing.T) {
	rollouts := []pastRollout{{"1", "", -40, -35, 5}, {"2", "", 2, 5, 40}, {"3", "", 34, 35, 40}}
	require.NoError(t, checkRecent(timelineOf(kindDeployment, rollouts[:2])))
	require.NoError(t, checkRecent(timelineOf(kindDeployment, rollouts)), "checkEvidence protects a fix")
	require.ErrorContains(t, checkRecent(timelineOf(kindDeployment, []pastRollout{{"1", "", -9000, -3900, 40}, rollouts[2]})), "newer than the incident")
	rolledBack := timelineOf(kindDeployment, append(rollouts[:2], pastRollout{tag: "1", created: 34}))
	require.ErrorContains(t, checkRecent(rolledBack), "already been rolled back")
}

func TestIntegrationRollbackSkipsRevisionThatNeverServed(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(release{version: "sha-a", labels: "version: v2"})
	f.reportPod(f.pods()[0], "1")
	f.deploy(release{version: "sha-typo", labels: unready}, release{version: "sha-c", labels: "version: v2"})
	f.await(func() bool { return len(f.pods()) == 1 })
	f.reportPod(f.pods()[0], "2")
	require.Equal(t, []string{"containers[app].image: cart:sha-c -> cart:sha-a"}, f.plan(rollbackKind).changes())
}
