package logstore

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"
)

// MaxGroupValue is the length in bytes at which event names and attribute values are truncated.
const MaxGroupValue = 1000

// Grouping defines the groups of an aggregation.
type Grouping struct {
	Keys []GroupKey
	// Step is the bucket width for ByTime.
	Step time.Duration
	// EmptyValue is the value of an attribute that is present but empty. A missing attribute has the value "".
	EmptyValue string
}

// KeyIndex returns the index of the first key with the given field, or -1.
func (g *Grouping) KeyIndex(field Field) int {
	return slices.IndexFunc(g.Keys, func(k GroupKey) bool { return k.Field == field })
}

// GroupKey is one group-by dimension.
type GroupKey struct {
	Field Field
	// Attribute is the attribute key for ByResource, ByScope and ByRecord.
	Attribute string
}

// Field identifies a record field to group by.
type Field uint8

// Fields that records can be grouped by.
const (
	ByTenant Field = iota
	ByService
	ByServiceID
	ByInstance
	ByHost
	BySeverity
	ByTemplate
	ByEvent
	ByTime
	ByResource
	ByScope
	ByRecord
)

// keyNames maps fields to their API names. The names of attribute fields are prefixes.
var keyNames = [...]string{
	ByTenant: "tenant", ByService: "service", ByServiceID: "service_id", ByInstance: "instance", ByHost: "host",
	BySeverity: "severity", ByTemplate: "template", ByEvent: "event", ByTime: "time",
	ByResource: "resource.", ByScope: "scope.", ByRecord: "record.",
}

// ParseGroupKey parses an API group-by key such as "service" or "resource.host.name".
func ParseGroupKey(text string) (GroupKey, error) {
	for field, name := range keyNames {
		rest, found := strings.CutPrefix(text, name)
		if found && (Field(field) >= ByResource) == (rest != "") {
			return GroupKey{Field: Field(field), Attribute: rest}, nil
		}
	}
	return GroupKey{}, fmt.Errorf("must be tenant, service, service_id, instance, host, severity, template, event, time, resource.KEY, scope.KEY or record.KEY, got %q", text)
}

// severityNames lists the OTLP severity ranges, each of which covers four numbers.
var severityNames = [...]string{"", "trace", "debug", "info", "warn", "error", "fatal"}

// Values decodes a group key produced by Store.Aggregate into one string per dimension. The key is
// a sequence of values, each prefixed with its length as a uvarint.
func (g *Grouping) Values(key string) []string {
	values := make([]string, len(g.Keys))
	rest := []byte(key)
	for i := range g.Keys {
		size, n := binary.Uvarint(rest)
		b := rest[n:][:size]
		rest = rest[n:][size:]

		switch g.Keys[i].Field {
		case BySeverity:
			values[i] = severityNames[b[0]]
		case ByTemplate:
			values[i] = hex.EncodeToString(b)
		case ByTime:
			values[i] = time.Unix(0, int64(binary.BigEndian.Uint64(b))).UTC().Format(time.RFC3339)
		default:
			values[i] = strings.ToValidUTF8(string(b), "")
		}
	}
	return values
}
