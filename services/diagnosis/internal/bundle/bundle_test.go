package bundle

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestBundleKeepsIncidentWithoutItsAlertState(t *testing.T) {
	record := &diagnosisv1.IncidentRecord{Incident: &diagnosisv1.Incident{Id: "1"}, Group: &diagnosisv1.IncidentRecord_Group{Alerts: []byte("raw")}}

	data, err := Encode(&evidence.Snapshot{Entities: []evidence.Entity{{ID: "web"}}}, record)
	require.NoError(t, err)

	b, err := Decode(data)
	require.NoError(t, err)
	require.True(t, b.HasRecords)
	require.Equal(t, "web", b.Scene.Entities[0].ID)
	require.Equal(t, "1", b.Records[0].GetIncident().GetId())
	require.Nil(t, b.Records[0].GetGroup(), "the stored alerts are not masked")
}

func TestBundleOfEarlierVersionHasNoRecords(t *testing.T) {
	var data bytes.Buffer
	require.NoError(t, evidence.Write(&data, &evidence.Snapshot{Parameters: []byte(`{"subject":{"id":"1"}}`)}))

	b, err := Decode(data.Bytes())
	require.NoError(t, err)
	require.False(t, b.HasRecords)
}
