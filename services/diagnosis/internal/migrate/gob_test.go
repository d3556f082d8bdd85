package migrate

import (
	"encoding/base64"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/incident"
	alertv1 "github.com/triflow/triflow/proto/gen/triflow/alert/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// The files in testdata have one update, in which every field of format 10 is set. update.gob.base64 and group.gob.base64 were
// encoded from the Go types of that format. Never write them again.

func readGob(t *testing.T, name string) []byte {
	text, err := os.ReadFile("testdata/" + name + ".gob.base64")
	require.NoError(t, err)

	data, err := base64.StdEncoding.DecodeString(string(text))
	require.NoError(t, err)

	return data
}

// currentUpdate returns the update of testdata in the current encoding, and decoded.
func currentUpdate(t *testing.T) ([]byte, *alert.Update) {
	text, err := os.ReadFile("testdata/update.json")
	require.NoError(t, err)

	var message alertv1.Update
	require.NoError(t, protojson.Unmarshal(text, &message))

	data, err := proto.Marshal(&message)
	require.NoError(t, err)

	u, err := alert.DecodeUpdate(data)
	require.NoError(t, err)
	require.NotEmpty(t, u.Alerts)

	return data, u
}

func TestUpdatesOfBothFormatsAreDecoded(t *testing.T) {
	data, want := currentUpdate(t)

	for name, sent := range map[string]*evidencev1.ReadAlertsResponse_Update{
		"format 10":      {GobData: readGob(t, "update")},
		"current format": {Data: data},
	} {
		got, err := DecodeUpdate(sent)
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}
}

func TestStoredAlertsOfFormat10KeepEveryField(t *testing.T) {
	_, want := currentUpdate(t)
	stored := &diagnosisv1.IncidentRecord_Group{GobAlerts: readGob(t, "group")}

	for range 2 { // the second call has nothing to convert
		require.NoError(t, GobGroup(stored))
		require.Empty(t, stored.GetGobAlerts())

		got, err := incident.DecodeGroup(stored.GetAlerts())
		require.NoError(t, err)
		require.Equal(t, incident.Group(want.Alerts), got)
	}
}

func TestDamagedAlertsOfFormat10AreKept(t *testing.T) {
	damaged := readGob(t, "group")[:100]
	stored := &diagnosisv1.IncidentRecord_Group{GobAlerts: damaged}

	require.ErrorContains(t, GobGroup(stored), "decode alerts of format 10")
	require.Equal(t, damaged, stored.GetGobAlerts())
}
