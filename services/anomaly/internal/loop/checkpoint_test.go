package loop

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/tenant"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// storedFields has a line such as "alert.Alert.Start int" for each field that encoding/gob stores.
type storedFields struct {
	lines   map[string]bool
	visited map[reflect.Type]bool
}

// describe returns the type as which encoding/gob stores t, and adds the fields of all structs below t.
func (s storedFields) describe(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case reflect.PointerTo(t).Implements(reflect.TypeFor[gob.GobEncoder]()):
		return t.String()
	case zero.CanInt():
		return "int"
	case zero.CanUint():
		return "uint"
	case zero.CanFloat():
		return "float"
	}

	switch t.Kind() {
	case reflect.Pointer:
		return s.describe(t.Elem())
	case reflect.Slice:
		return "[]" + s.describe(t.Elem())
	case reflect.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), s.describe(t.Elem()))
	case reflect.Map:
		return fmt.Sprintf("map[%s]%s", s.describe(t.Key()), s.describe(t.Elem()))
	case reflect.Struct:
		s.addFields(t)
		return t.String()
	default:
		return t.Kind().String()
	}
}

func (s storedFields) addFields(t reflect.Type) {
	if s.visited[t] {
		return
	}

	s.visited[t] = true

	for field := range t.Fields() {
		if field.IsExported() {
			s.lines[fmt.Sprintf("%s.%s %s", t, field.Name, s.describe(field.Type))] = true
		}
	}
}

// The bundles of incidents also store alert.Alert with encoding/gob, and rely on this test.
func TestStoredFieldsKeepTheirNames(t *testing.T) {
	const path = "testdata/stored_fields.txt"

	current := storedFields{lines: map[string]bool{}, visited: map[reflect.Type]bool{}}
	current.describe(reflect.TypeFor[state]())
	current.describe(reflect.TypeFor[alert.Update]()) // in the outbox of format 10

	text, err := os.ReadFile(path)
	require.NoError(t, err)

	var lost []string

	for line := range strings.Lines(string(text)) {
		field := strings.TrimSpace(line)
		if !current.lines[field] {
			lost = append(lost, field)
		}

		delete(current.lines, field)
	}

	if len(lost) > 0 {
		t.Errorf("These fields of stored checkpoints would be lost. Restore or migrate them. If only a Go type has a new name, "+
			"or the data is obsolete, edit %s.\n%s", path, strings.Join(lost, "\n"))
	}

	if added := slices.Sorted(maps.Keys(current.lines)); len(added) > 0 {
		t.Errorf("Add these fields to %s:\n%s", path, strings.Join(added, "\n"))
	}
}

// runWithoutReader sends a whole fault, of which no update is read.
func (c *client) runWithoutReader() {
	c.run(faultStart, c.sendFault)

	for c.now < faultEnd {
		c.now += eventtime.Step
		c.sendFault(c.now)
	}
}

func TestUnacknowledgedUpdatesOfFormat10AreDelivered(t *testing.T) {
	c := newSystem(t)
	c.runWithoutReader()

	want := c.read()
	require.NotEmpty(t, want)

	s, err := decodeCheckpoint(c.checkpoints[tenant.Default])
	require.NoError(t, err)

	for i := range s.Outbox {
		var old bytes.Buffer
		require.NoError(t, gob.NewEncoder(&old).Encode(want[i].Update))

		s.Outbox[i].Data = old.Bytes()
		s.Outbox[i].Encoded = nil
	}

	c.checkpoints[tenant.Default], err = encodeCheckpoint(s)
	require.NoError(t, err)

	c.start()
	assert.Equal(t, want, c.read())
}

func TestAlertsWaitWhileTheReaderHasFormat10(t *testing.T) {
	c := newSystem(t)
	c.runWithoutReader()

	_, err := c.ReadAlerts(c.context(), &evidencev1.ReadAlertsRequest{After: c.request.GetAfter()})
	require.Equal(t, codes.FailedPrecondition, status.Code(err))

	c.follow()
	assert.True(t, c.onlyAlert().IsFiring())
}
