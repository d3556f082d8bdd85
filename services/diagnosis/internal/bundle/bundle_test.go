package bundle

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestBundleKeepsIncidentWithoutItsAlertState(t *testing.T) {
	record := &diagnosisv1.IncidentRecord{Incident: &diagnosisv1.Incident{Id: "1"}, Group: &diagnosisv1.IncidentRecord_Group{Alerts: []byte("raw")}}

	data, err := (&Bundle{Scene: &evidence.Snapshot{Entities: []evidence.Entity{{ID: "web"}}}, Records: []*diagnosisv1.IncidentRecord{record}}).Encode()
	require.NoError(t, err)

	b, err := Decode(data)
	require.NoError(t, err)
	require.Equal(t, "web", b.Scene.Entities[0].ID)
	require.Equal(t, "1", b.Records[0].GetIncident().GetId())
	require.Nil(t, b.Records[0].GetGroup(), "the stored alerts are not masked")
}

func TestMaskCoversTheStory(t *testing.T) {
	story := explain.Story{Title: "login failed: password=hunter2", Impact: "dial postgres://app:hunter2@db/shop"}

	b := &Bundle{Scene: &evidence.Snapshot{}, Arguments: &explain.Arguments{Story: story}}
	b.Mask()

	data, err := b.Encode()
	require.NoError(t, err)

	decoded, err := Decode(data)
	require.NoError(t, err)

	masked := decoded.Arguments.Story
	require.Contains(t, masked.Title, "login failed")
	require.NotContains(t, masked.Title+masked.Impact, "hunter2")
}

func TestInvalidParametersAreRejected(t *testing.T) {
	for parameters, want := range map[string]string{
		`[`:                "parameters",
		`{"records":[""]}`: "an incident is empty",
		`{"records":[],"explanation":{"comparison":{"facts":[null]}}}`:                 "has no entity",
		`{"records":[],"explanation":{"story":{"charts":[{"series":{"times":[1]}}]}}}`: "chart 0",
		`{"facts":[{"facts":[{"harm":1}]}]}`:                                           "has no entity",
	} {
		var data bytes.Buffer
		require.NoError(t, evidence.Write(&data, &evidence.Snapshot{Parameters: []byte(parameters)}))

		_, err := Decode(data.Bytes())
		require.ErrorContains(t, err, "bundle is invalid", parameters)
		require.ErrorContains(t, err, want, parameters)
	}
}
