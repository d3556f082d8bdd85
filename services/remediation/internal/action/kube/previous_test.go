package kube

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

func lines(line int32, before, after string) *diagnosisv1.FieldChange {
	return &diagnosisv1.FieldChange{Path: "data.app.yaml", Line: line, Before: before, After: after}
}

func TestRevertLines(t *testing.T) {
	type changes = []*diagnosisv1.FieldChange

	masked := lines(1, "x\n", "a\n")
	masked.Redacted = true

	for name, tc := range map[string]struct {
		file          string
		changes       changes
		want, refusal string
	}{
		"repeated line":       {file: "a\na\na\n", changes: changes{lines(2, "b\n", "a\n")}, want: "a\nb\na\n"},
		"guilty hunk is last": {file: "a\nb\nc\nd", changes: changes{lines(4, "x\ny\n", "d"), lines(1, "", "a\nb\n")}, want: "c\nx\ny\n"},
		"deletion":            {file: "a\r\nc\r\n", changes: changes{lines(2, "b\r\nc\r\n", "c\r\n")}, want: "a\r\nb\r\nc\r\n"},
		"emptied file":        {changes: changes{lines(1, "a\nb\n", "")}, want: "a\nb\n"},
		"moved line":          {file: "new\na\n", changes: changes{lines(1, "b\n", "a\n")}, refusal: "line 1 of data.app.yaml"},
		"part of a line":      {file: "ab\n", changes: changes{lines(1, "b", "a")}, refusal: "does not have the text"},
		"beyond the end":      {file: "a\n", changes: changes{lines(9, "b\n", "a\n")}, refusal: "does not have the text"},
		"unverifiable":        {file: "a\n", changes: changes{lines(1, "b\n", "")}, refusal: "does not have the text"},
		"overlap":             {file: "a\nb\n", changes: changes{lines(1, "", "a\nb\n"), lines(2, "", "b\n")}, refusal: "line 2"},
		"masked":              {file: "a\n", changes: changes{masked}, refusal: "masked"},
	} {
		t.Run(name, func(t *testing.T) {
			o := &liveObject{Kind: kindConfigMap, raw: map[string]any{"data": map[string]any{"app.yaml": tc.file}}}

			file, err := revertLines(o, &diagnosisv1.Change{Fields: tc.changes}, "data.app.yaml")
			if tc.refusal != "" {
				require.ErrorContains(t, err, tc.refusal)
				return
			}

			require.NoError(t, err)
			require.Equal(t, tc.want, file)
		})
	}
}

func TestIntegrationRevertLinesOfLargeFile(t *testing.T) {
	f := newFixture(t, kindDeployment)
	settings := f.addSettings()
	f.deploy(release{version: "1", env: "{name: FILE, valueFrom: {configMapKeyRef: {name: settings, key: app.yaml}}}"})

	filler := strings.Repeat("# a comment <&> \n", 50_000)
	good := "password: hunter2\nhost: db\n" + filler + "timeout: 3s"
	bad := "password: hunter2\nhost: wrong\nport: 1\n" + filler + "timeout: 5ms"
	patch := func(file string) string {
		data, err := json.Marshal(file)
		require.NoError(t, err)
		return "data: {app.yaml: " + string(data) + "}"
	}

	e := f.edit(settings, patch(bad))
	e.Time = timestamppb.New(time.Now().Add(-5 * time.Hour))
	e.Revert.Patch = ""
	e.Revert.Omitted = []string{"data.app.yaml"}
	e.Fields = []*diagnosisv1.FieldChange{
		lines(50_004, "timeout: 3s", "timeout: 5ms"), lines(2, "host: db\n", "host: wrong\nport: 1\n"),
		{Path: "metadata.labels.helm.sh/chart", Before: "cart-1", After: "cart-2"},
	}

	p := f.plan(revertKind)
	require.Equal(t, []string{"data.app.yaml line 2: host: wrong\nport: 1\n -> host: db\n", "data.app.yaml line 50004: timeout: 5ms -> timeout: 3s"}, p.changes()[:2])
	require.Contains(t, p.DryRun, "and restart")
	require.NotContains(t, p.String(), "hunter2")
	require.Less(t, len(p.String()), 5000)

	p.run()
	require.NoError(t, p.apply(), "a repeated call")
	require.True(t, f.values(settings)["app.yaml"] == good) //nolint:testifylint // the diff would be too large
	require.NoError(t, p.undo())
	require.True(t, f.values(settings)["app.yaml"] == bad) //nolint:testifylint // the diff would be too large

	f.patch(settings, patch(bad+"\nlater: true"))
	require.ErrorIs(t, p.undo(), action.ErrTargetChanged)
	f.requireError(revertKind, action.ErrRefused, "line 50004")
}
