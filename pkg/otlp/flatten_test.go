package otlp_test

import (
	"strings"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/triflow/triflow/pkg/otlp"
)

// flatRequest is a request decoded by the generated protobuf code and flattened for comparison.
type flatRequest struct {
	// items has one entry per item, prefixed with its enclosing groups.
	items []string
	// outline lists the group headers at each depth. Equal adjacent headers are collapsed.
	outline [4][]string
	// unknown holds the unknown top-level fields.
	unknown string
}

func flatten(m protoreflect.Message) (a flatRequest) {
	a.unknown = string(m.GetUnknown())
	a.add(m, 0, "")
	return a
}

func (r *flatRequest) add(m protoreflect.Message, depth int, parent string) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch name := string(f.Name()); {
		case name == "spans" || name == "log_records" || name == "data_points":
			for i := range v.List().Len() {
				r.items = append(r.items, parent+"/"+marshalString(v.List().Get(i).Message()))
			}
		case strings.HasPrefix(name, "resource_") || strings.HasPrefix(name, "scope_") || name == "metrics":
			for i := range v.List().Len() {
				r.group(v.List().Get(i).Message(), depth, parent)
			}
		case f.ContainingOneof() != nil && m.Descriptor().Name() == "Metric":
			r.group(v.Message(), depth, parent+"/"+name)
		}
		return true
	})
}

func (r *flatRequest) group(m protoreflect.Message, depth int, parent string) {
	bare := m.New()
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		isData := f.ContainingOneof() != nil && m.Descriptor().Name() == "Metric"
		name := string(f.Name())
		isItem := name == "spans" || name == "log_records" || name == "data_points"
		isGroup := name == "metrics" || strings.HasPrefix(name, "scope_")
		if !isData && !isItem && !isGroup {
			bare.Set(f, v)
		}
		return true
	})
	bare.SetUnknown(m.GetUnknown())
	current := parent + "/" + marshalString(bare)
	if lines := r.outline[depth]; len(lines) == 0 || lines[len(lines)-1] != current {
		r.outline[depth] = append(lines, current)
	}
	r.add(m, depth+1, current)
}

func marshalString(m protoreflect.Message) string {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m.Interface())
	if err != nil {
		panic(err) // it was unmarshalled
	}
	return string(b)
}

// flattenAll flattens a sequence of requests of one signal.
func flattenAll(t require.TestingT, s otlp.Signal, requests ...[]byte) (a flatRequest) {
	latest := ""
	for _, b := range requests {
		m := message(s)
		require.NoError(t, proto.Unmarshal(b, m))
		a.add(m.ProtoReflect(), 0, "")
		if u := string(m.ProtoReflect().GetUnknown()); u != "" && u != latest {
			a.unknown, latest = a.unknown+u, u
		}
	}
	return a
}
