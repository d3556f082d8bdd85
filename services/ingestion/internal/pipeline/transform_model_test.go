package pipeline_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
)

// edit is a reference implementation of transform on decoded messages. It marshals to a stage
// configuration.
type edit struct {
	On       string            `json:"on,omitempty"`
	When     string            `json:"when,omitempty"`
	Rename   map[string]string `json:"rename,omitempty"`
	Delete   []string          `json:"delete,omitempty"`
	Keep     []string          `json:"keep,omitempty"`
	Merge    string            `json:"merge,omitempty"`
	Set      map[string]string `json:"set,omitempty"`
	Hash     *keyOptions       `json:"hash,omitempty"`
	Truncate *keyOptions       `json:"truncate,omitempty"`
	Fields   map[string]string `json:"fields,omitempty"`
}

type keyOptions struct {
	Keys    []string `json:"keys"`
	SaltEnv string   `json:"salt_env,omitempty"`
	Bytes   int      `json:"bytes,omitempty"`
}

// targets returns, per location, the message types and sample values for the settable fields.
func targets(s otlp.Signal) map[string]struct {
	messages []protoreflect.Name
	fields   map[string][]string
} {
	type target = struct {
		messages []protoreflect.Name
		fields   map[string][]string
	}
	texts := []string{`""`, `"new"`}
	all := map[string]target{
		"resource": {messages: []protoreflect.Name{"Resource"}},
		"scope":    {[]protoreflect.Name{"InstrumentationScope"}, map[string][]string{"name": texts, "version": texts}},
	}
	switch s {
	case otlp.SignalTraces:
		all["item"] = target{[]protoreflect.Name{"Span"}, map[string][]string{
			"name": texts, "kind": {`"unspecified"`, `"server"`}, "status": {`"unset"`, `"error"`}, "status_message": texts,
		}}
		all["events"], all["links"] = target{[]protoreflect.Name{"Event"}, map[string][]string{"name": texts}}, target{messages: []protoreflect.Name{"Link"}}
	case otlp.SignalLogs:
		times := []string{`timestamp(0)`, `timestamp(1)`}
		all["item"] = target{[]protoreflect.Name{"LogRecord"}, map[string][]string{
			"severity": {"0", "17"}, "severity_text": texts, "event_name": texts, "body": texts, "time": times, "observed_time": times,
			"trace_id": {`""`, `"00000000000000000000000000000001"`}, "span_id": {`""`, `"0000000000000001"`},
		}}
	default:
		all["item"] = target{messages: []protoreflect.Name{"NumberDataPoint", "HistogramDataPoint", "ExponentialHistogramDataPoint", "SummaryDataPoint"}}
		all["metric"] = target{[]protoreflect.Name{"Metric"}, map[string][]string{"name": texts, "description": texts, "unit": texts}}
	}
	return all
}

// commonKeys is small, so that generated attributes and transforms collide often.
var commonKeys = []string{"a", "b", "c", "d"}

// withCommonKeys generates a request whose attributes use commonKeys.
func withCommonKeys(t *rapid.T, s otlp.Signal) proto.Message {
	all := anyMessage(s).Draw(t, "request")
	each(all.ProtoReflect(), func(m protoreflect.Message) {
		fields := m.Descriptor().Fields()
		fd := fields.ByName("attributes")
		if fd == nil {
			return
		}
		for range rapid.IntRange(0, 4).Draw(t, "attributes") {
			kv := m.Mutable(fd).List().AppendMutable().Message().Interface().(*commonv1.KeyValue)
			kv.Key, kv.Value = rapid.SampledFrom(commonKeys).Draw(t, "key"), anyValue(t, 0)
		}
		if dropped := fields.ByName("dropped_attributes_count"); dropped != nil {
			m.Set(dropped, protoreflect.ValueOfUint32(rapid.Uint32Range(0, 2).Draw(t, "dropped")))
		}
	})
	return all
}

// anyValue generates each value type with equal probability.
func anyValue(t *rapid.T, depth int) *commonv1.AnyValue {
	v := &commonv1.AnyValue{}
	if rapid.IntRange(0, 5).Draw(t, "unknown") == 0 {
		v.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 1000, protowire.BytesType), "new"))
	}
	switch rapid.IntRange(0, 7-depth).Draw(t, "kind") {
	case 0:
	case 1:
		v.Value = &commonv1.AnyValue_StringValue{StringValue: rapid.SampledFrom([]string{"", "x", "longer than 20 bytes in all", "ääääää€€€€"}).Draw(t, "text")}
	case 2:
		v.Value = &commonv1.AnyValue_BytesValue{BytesValue: rapid.SliceOfN(rapid.Byte(), 0, 30).Draw(t, "bytes")}
	case 3:
		v.Value = &commonv1.AnyValue_IntValue{IntValue: rapid.Int64().Draw(t, "int")}
	case 4:
		v.Value = &commonv1.AnyValue_DoubleValue{DoubleValue: rapid.Float64().Draw(t, "double")}
	case 5:
		v.Value = &commonv1.AnyValue_BoolValue{BoolValue: rapid.Bool().Draw(t, "bool")}
	case 6:
		v.Value = list(anyValue(t, depth+1), anyValue(t, depth+1)).Value
	default:
		v.Value = kvlist(pair("k", anyValue(t, depth+1)), &commonv1.KeyValue{Key: "none"}).Value
	}
	return v
}

func anyEdit(t *rapid.T, s otlp.Signal) edit {
	locations := targets(s)
	e := edit{On: rapid.SampledFrom(slices.Sorted(maps.Keys(locations))).Draw(t, "on")}
	key := rapid.SampledFrom(commonKeys)
	some := func(label string) bool { return rapid.IntRange(0, 2).Draw(t, label) == 0 }
	keys := func(label string) []string { return rapid.SliceOfNDistinct(key, 1, 3, rapid.ID).Draw(t, label) }
	if e.On == "item" && some("when") {
		e.When = `"a" in attributes`
	}
	if some("rename") {
		from, to := keys("from"), keys("to")
		e.Rename = map[string]string{}
		for i := range min(len(from), len(to)) {
			if from[i] != to[i] {
				e.Rename[from[i]] = to[i]
			}
		}
	}
	if some("delete") {
		e.Delete = keys("deleted")
	}
	if some("keep") {
		e.Keep = keys("kept")
	}
	if some("merge") {
		e.Merge = `{"d": tenant, "b": tenant, "new": tenant}`
	}
	e.Set = map[string]string{}
	if some("set") {
		for _, k := range keys("assigned") {
			if !slices.Contains(e.Delete, k) {
				e.Set[k] = "tenant"
			}
		}
	}
	if some("hash") {
		e.Hash = &keyOptions{Keys: keys("hashed"), SaltEnv: "SALT"}
	}
	if some("truncate") {
		e.Truncate = &keyOptions{Keys: keys("shortened"), Bytes: rapid.IntRange(1, 20).Draw(t, "bytes")}
	}
	e.Fields = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(locations[e.On].fields)) {
		if some(name) {
			e.Fields[name] = rapid.SampledFrom(locations[e.On].fields[name]).Draw(t, name)
		}
	}
	return e
}

func (e *edit) apply(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	fd := fields.ByName("attributes")
	if fd == nil {
		fd = fields.ByName("metadata")
	}
	var all []*commonv1.KeyValue
	for i := range m.Get(fd).List().Len() {
		all = append(all, m.Get(fd).List().Get(i).Message().Interface().(*commonv1.KeyValue))
	}
	has := func(key string) bool {
		return slices.ContainsFunc(all, func(kv *commonv1.KeyValue) bool { return kv.Key == key })
	}
	if e.When != "" && !has("a") {
		return
	}
	all = e.renamed(all, has)
	kept := slices.DeleteFunc(slices.Clone(all), func(kv *commonv1.KeyValue) bool {
		return slices.Contains(e.Delete, kv.Key) || e.Keep != nil && !slices.Contains(e.Keep, kv.Key)
	})
	if removed := len(all) - len(kept); removed > 0 {
		if dropped := fields.ByName("dropped_attributes_count"); dropped != nil {
			m.Set(dropped, protoreflect.ValueOfUint32(uint32(m.Get(dropped).Uint())+uint32(removed)))
		}
	}
	all = e.assigned(kept)
	for _, kv := range all {
		if e.Hash != nil && slices.Contains(e.Hash.Keys, kv.Key) {
			eachLeaf(kv.Value, hashed)
		}
		if e.Truncate != nil && slices.Contains(e.Truncate.Keys, kv.Key) {
			eachLeaf(kv.Value, e.Truncate.shortened)
		}
	}
	m.Clear(fd)
	for _, kv := range all {
		m.Mutable(fd).List().Append(protoreflect.ValueOfMessage(kv.ProtoReflect()))
	}
	for name, value := range e.Fields {
		assign(m, name, value)
	}
}

func (e *edit) renamed(all []*commonv1.KeyValue, has func(string) bool) (out []*commonv1.KeyValue) {
	taken := map[string]bool{}
	for from, to := range e.Rename {
		if has(from) {
			taken[to] = true
		}
	}
	done := map[string]bool{}
	for _, kv := range all {
		to, moves := e.Rename[kv.Key]
		switch {
		case moves && !done[kv.Key]:
			done[kv.Key] = true
			kv.Key = to
			out = append(out, kv)
		case !moves && !taken[kv.Key]:
			out = append(out, kv)
		}
	}
	return out
}

func (e *edit) assigned(all []*commonv1.KeyValue) (out []*commonv1.KeyValue) {
	var to []string
	if e.Merge != "" {
		to = []string{"b", "d", "new"}
	}
	for _, key := range slices.Sorted(maps.Keys(e.Set)) {
		if !slices.Contains(to, key) {
			to = append(to, key)
		}
	}
	done := map[string]bool{}
	for _, kv := range all {
		if !slices.Contains(to, kv.Key) {
			out = append(out, kv)
		} else if !done[kv.Key] {
			done[kv.Key] = true
			out = append(out, pair(kv.Key, text("acme")))
		}
	}
	for _, key := range to {
		if !done[key] {
			out = append(out, pair(key, text("acme")))
		}
	}
	return out
}

func eachLeaf(v *commonv1.AnyValue, f func(*commonv1.AnyValue)) {
	if v == nil {
		return
	}
	for _, one := range v.GetArrayValue().GetValues() {
		eachLeaf(one, f)
	}
	for _, kv := range v.GetKvlistValue().GetValues() {
		eachLeaf(kv.Value, f)
	}
	f(v)
}

func hashed(v *commonv1.AnyValue) {
	var plain string
	switch x := v.Value.(type) {
	case *commonv1.AnyValue_StringValue:
		plain = x.StringValue
	case *commonv1.AnyValue_BytesValue:
		plain = string(x.BytesValue)
	case *commonv1.AnyValue_IntValue:
		plain = fmt.Sprint(x.IntValue)
	case *commonv1.AnyValue_BoolValue:
		plain = fmt.Sprint(x.BoolValue)
	case *commonv1.AnyValue_DoubleValue:
		plain = strconv.FormatFloat(x.DoubleValue, 'g', -1, 64)
	default:
		return
	}
	mac := hmac.New(sha256.New, []byte(salt))
	mac.Write([]byte(plain))
	v.Value = &commonv1.AnyValue_StringValue{StringValue: hex.EncodeToString(mac.Sum(nil))}
}

func (o *keyOptions) shortened(v *commonv1.AnyValue) {
	switch x := v.Value.(type) {
	case *commonv1.AnyValue_StringValue:
		for len(x.StringValue) > o.Bytes {
			_, size := utf8.DecodeLastRuneInString(x.StringValue)
			x.StringValue = x.StringValue[:len(x.StringValue)-size]
		}
	case *commonv1.AnyValue_BytesValue:
		x.BytesValue = x.BytesValue[:min(len(x.BytesValue), o.Bytes)]
	}
}

// assign sets a field by its name in a transform.
func assign(m protoreflect.Message, name, value string) {
	byName := m.Descriptor().Fields().ByName
	unquoted, _ := strconv.Unquote(value)
	switch fd := byName(protoreflect.Name(name)); name {
	case "status", "status_message":
		zero := map[string]bool{`""`: true, `"unset"`: true}[value]
		if status := byName("status"); m.Has(status) || !zero {
			inner := m.Mutable(status).Message()
			if name == "status_message" {
				inner.Set(inner.Descriptor().Fields().ByName("message"), protoreflect.ValueOfString(unquoted))
				return
			}
			inner.Set(inner.Descriptor().Fields().ByName("code"), protoreflect.ValueOfEnum(map[string]protoreflect.EnumNumber{"error": 2}[unquoted]))
		}
	case "kind":
		m.Set(fd, protoreflect.ValueOfEnum(map[string]protoreflect.EnumNumber{"server": 2}[unquoted]))
	case "severity":
		n, _ := strconv.Atoi(value)
		m.Set(byName("severity_number"), protoreflect.ValueOfEnum(protoreflect.EnumNumber(n)))
	case "time", "observed_time":
		m.Set(byName(protoreflect.Name(name+"_unix_nano")), protoreflect.ValueOfUint64(map[string]uint64{`timestamp(1)`: 1e9}[value]))
	case "trace_id", "span_id":
		id, _ := hex.DecodeString(unquoted)
		m.Set(fd, protoreflect.ValueOfBytes(id))
	case "body":
		m.Set(fd, protoreflect.ValueOfMessage(text(unquoted).ProtoReflect()))
	default:
		m.Set(fd, protoreflect.ValueOfString(unquoted))
	}
}

// Every operation at every location must agree with the reference implementation.
func TestTransformMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := rapid.SampledFrom(signals).Draw(t, "signal")
		e := anyEdit(t, s)
		stage, err := json.Marshal(e)
		require.NoError(t, err)
		if string(stage) == fmt.Sprintf(`{"on":%q}`, e.On) || string(stage) == fmt.Sprintf(`{"on":%q,"when":%q}`, e.On, e.When) {
			return
		}
		set := load(t, stages(s, `{transform: `+string(stage)+`}`))
		for range 5 {
			in := withCommonKeys(t, s)
			payload := encode(t, in)
			out := run(t, set, s, payload)
			require.Zero(t, out.Failed+out.Overrun)
			prune(t, in.ProtoReflect())
			createTargets(in.ProtoReflect(), e)
			each(in.ProtoReflect(), func(m protoreflect.Message) {
				if slices.Contains(targets(s)[e.On].messages, m.Descriptor().Name()) {
					e.apply(m)
				}
			})
			if len(itemsOf(t, s, payload)) > 0 {
				got := decode(t, s, part(out, pipeline.DefaultDestination).Payload)
				prune(t, got.ProtoReflect()) // an unchanged request keeps its empty groups
				require.True(t, proto.Equal(in, got), "%s\n%v\n%v", stage, in, got)
			}
		}
	})
}

// createTargets creates the missing resources and scopes that e writes to.
func createTargets(m protoreflect.Message, e edit) {
	writes := len(e.Set) > 0 || e.Merge != "" || slices.ContainsFunc([]string{e.Fields["name"], e.Fields["version"]}, func(v string) bool { return v == `"new"` })
	each(m, func(m protoreflect.Message) {
		if fd := m.Descriptor().Fields().ByName(protoreflect.Name(e.On)); fd != nil && writes && (e.On == "resource" || e.On == "scope") {
			m.Mutable(fd)
		}
	})
}
