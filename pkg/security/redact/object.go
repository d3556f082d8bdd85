package redact

import (
	"encoding/json"
	"reflect"
	"regexp"
	"strings"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
)

// LeafFunc returns the replacement of a string in an object. maskText masks that string, or a prefix of it.
type LeafFunc func(original string, maskText func(string) string) string

// Object returns a copy of a part of a Kubernetes object, as decoded JSON, with its credentials masked.
// field is the key of that part, such as "spec" or "data". Images, names and references are never masked.
func Object(field string, value any) any {
	return ObjectFunc(field, value, maskWhole)
}

// ObjectFunc is like Object, but replaces each string by the result of leaf.
func ObjectFunc(field string, value any, leaf LeafFunc) any {
	switch v := value.(type) {
	case map[string]any:
		name, _ := v["name"].(string)

		masked := make(map[string]any, len(v))
		for key, child := range v {
			if text, isText := child.(string); isText {
				masked[key] = leaf(text, memberRule(field, key, name))
			} else {
				masked[key] = ObjectFunc(key, child, leaf)
			}
		}
		return masked
	case []any:
		return maskList(field, v, leaf, ObjectFunc)
	}
	return value
}

// Manifest is like Object for the top-level fields of an object of a kind.
func Manifest(kind string, fields any) any {
	return ManifestFunc(kind, fields, maskWhole)
}

// ManifestFunc is like Manifest, but replaces each string by the result of leaf. It masks more in a kind whose fields Object does
// not know.
func ManifestFunc(kind string, fields any, leaf LeafFunc) any {
	switch kind {
	case "Pod", "Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "Job", "CronJob", "Service", "Ingress", "Node", "ConfigMap",
		"PersistentVolumeClaim", "ResourceQuota", "HorizontalPodAutoscaler", "NetworkPolicy":
		return ObjectFunc("", fields, leaf)
	}
	return untyped("", fields, leaf)
}

func maskWhole(original string, maskText func(string) string) string { return maskText(original) }

// untyped is like ObjectFunc for a part of an object whose schema is unknown, such as a custom resource. It treats
// each string as a setting, and masks all strings below a key that names a credential.
func untyped(field string, value any, leaf LeafFunc) any {
	switch v := value.(type) {
	case string:
		return leaf(v, func(s string) string { return Value(field, s) })
	case map[string]any:
		name, _ := v["name"].(string)

		masked := make(map[string]any, len(v))
		for key, child := range v {
			switch {
			case key == "name":
				masked[key] = untyped(key, child, leaf)
			case IsCredentialName(field):
				masked[key] = untyped(field, child, leaf)
			case key == "value" && name != "":
				masked[key] = untyped(name, child, leaf)
			default:
				masked[key] = untyped(key, child, leaf)
			}
		}
		return masked
	case []any:
		return maskList(field, v, leaf, untyped)
	}
	return value
}

// maskList returns a copy of a list in which maskItem has masked each item. Arguments also depend on those before them.
func maskList(field string, items []any, leaf LeafFunc, maskItem func(string, any, LeafFunc) any) []any {
	if field == "args" || field == "command" {
		return maskArgs(items, leaf)
	}

	masked := make([]any, len(items))
	for i, item := range items {
		masked[i] = maskItem(field, item, leaf)
	}
	return masked
}

// proxyConfiguration matches the annotations of ingress controllers whose values are snippets or headers. Their
// syntax is unknown, so a credential in them cannot be recognized.
var proxyConfiguration = regexp.MustCompile(`/(.*(snippets?|set-header|re(quest|sponse)-headers)$|conditions\.)`)

// memberRule returns the function that masks a member of an object. The object is the value of field or
// an item of it, and has the given name, if any.
func memberRule(field, key, name string) func(string) string {
	switch {
	case field == "binaryData", strings.HasSuffix(key, "/last-applied-configuration"):
		return maskAll
	case field == "annotations" && proxyConfiguration.MatchString(key):
		return maskAll
	case field == "data", field == "annotations", field == "volumeAttributes", field == "options" && name == "":
		return func(s string) string { return Value(key, s) }
	case key == "value" && name != "":
		return func(s string) string { return Value(name, s) }
	case field == "httpGet", field == "gitRepo":
		return Text
	}
	return func(s string) string { return s }
}

func maskAll(string) string { return mask }

func maskArgs(items []any, leaf LeafFunc) []any {
	args := make([]string, len(items))
	masked := make([]any, len(items))
	for i, item := range items {
		args[i], _ = item.(string)

		if i > 0 && isCredentialArg(args[:i], args[i]) {
			masked[i] = leaf(args[i], maskAll)
		} else {
			masked[i] = leaf(args[i], Text)
		}
	}
	return masked
}

var (
	argumentPath = regexp.MustCompile(`\.(?:args|command)\[\d+\]$`)
	// The groups of these paths are a field, and a name or a key.
	namedPath  = regexp.MustCompile(`(\w+)\[([^\]]+)\]\.value$`)
	memberPath = regexp.MustCompile(`(?:^|\.)(data|binaryData|annotations|volumeAttributes|options|httpGet|gitRepo)\.(.+)$`)
)

// Field masks a value in a diff, given its path as in package objectdiff. It agrees with Object, except
// that it cannot recognize an argument by the preceding flag. A path outside a Kubernetes object is
// treated as the name of a setting.
func Field(path, value string) string {
	if value == "" || value == `""` || value == "{}" || strings.HasSuffix(path, objectdiff.OrderSuffix) {
		return value
	}

	if argumentPath.MatchString(path) {
		return Text(value)
	}
	if m := namedPath.FindStringSubmatch(path); m != nil {
		return memberRule(m[1], "value", m[2])(value)
	}
	if m := memberPath.FindStringSubmatch(path); m != nil && !strings.Contains(m[2], "[") {
		return memberRule(m[1], m[2], "")(value)
	}

	if strings.HasPrefix(path, "spec.") || strings.HasPrefix(path, "metadata.") || strings.HasPrefix(path, "pods[") {
		return value
	}
	return Attribute(path, value)
}

// UncheckedField is like Field for a value that Object has not seen. It masks every argument that is not
// a long flag, because the preceding one may name a credential.
func UncheckedField(path, value string) string {
	if value != "" && argumentPath.MatchString(path) && !strings.HasPrefix(value, "--") {
		return mask
	}
	return Field(path, value)
}

// Change masks both values of f with Field. If that changes one, it sets Redacted, which keeps a revert from
// writing the mask.
func Change(f kube.FieldChange) kube.FieldChange {
	before, after := Field(f.Path, f.Before), Field(f.Path, f.After)
	isRedacted := f.Redacted || before != f.Before || after != f.After
	return kube.FieldChange{Path: f.Path, Line: f.Line, Before: before, After: after, Redacted: isRedacted}
}

// Edit masks the fields of e in place, because an older watcher may have masked less. It removes a revert that could have
// a credential.
func Edit(e *kube.Edit) {
	hasCredential := false

	for i, f := range e.Fields {
		e.Fields[i] = Change(f)
		hasCredential = hasCredential || e.Fields[i] != f && !f.Redacted
	}

	if e.Revert == nil {
		return
	}

	var manifest any
	_ = json.Unmarshal(e.Revert.Manifest, &manifest) // most edits have none

	if hasCredential && e.Operation == kube.Updated || !reflect.DeepEqual(manifest, Manifest(e.Object.Kind, manifest)) {
		e.Revert = &kube.Revert{APIVersion: e.Revert.APIVersion, UID: e.Revert.UID, ResourceVersion: e.Revert.ResourceVersion}
	}
}
