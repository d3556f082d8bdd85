package object

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/pkg/security/redact"
)

// decodeManifest returns the result of kube.Manifest for the JSON of an object. It skips the status and the managed fields,
// which are most of the data.
func decodeManifest(kind string, data []byte) (map[string]any, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(data, &fields); err != nil {
		return nil, err
	}

	delete(fields, "status")

	object, err := decodeFields(fields, "metadata")
	if err != nil {
		return nil, err
	}

	var metadata map[string]json.RawMessage
	if raw := fields["metadata"]; raw != nil {
		if err := json.Unmarshal(raw, &metadata); err != nil {
			return nil, err
		}
	}

	if object["metadata"], err = decodeFields(metadata, "managedFields"); err != nil {
		return nil, err
	}
	return kube.Manifest(kind, object), nil
}

func decodeFields(fields map[string]json.RawMessage, skipped string) (map[string]any, error) {
	object := make(map[string]any, len(fields))

	for key, raw := range fields {
		if key == skipped {
			continue
		}

		var value any
		if err := json.Unmarshal(raw, &value); err != nil {
			return nil, err
		}

		object[key] = value
	}
	return object, nil
}

// KeepManifest sets Manifest and Omitted of a deleted object from its JSON. It sets neither if the manifest exceeds
// kube.MaxRevertBytes, or has too many masked values, or one in a list of strings.
func (o *Object) KeepManifest(data []byte) {
	if o.Desired == nil {
		return
	}

	manifest, err := decodeManifest(o.Kind, data)
	if err != nil {
		return // Decode has accepted the same data
	}

	// Masking takes long for a large object.
	if whole, _ := json.Marshal(manifest); len(whole) > kube.MaxRevertBytes {
		return
	}

	masked := redact.ManifestFunc(o.Kind, manifest, func(original string, maskText func(string) string) string {
		if maskText(original) != original {
			return digestSeparator
		}
		return original
	})

	var omitted []string

	leaves := objectdiff.Flatten("", masked)
	for _, path := range slices.Sorted(maps.Keys(leaves)) {
		if IsRedacted(leaves[path]) {
			omitted = append(omitted, path[len("."):])
		}
	}

	if removeMasked(masked) && len(omitted) <= kube.MaxFields {
		o.Manifest, _ = json.Marshal(masked) // decoded JSON can always be encoded
		o.Omitted = omitted
	}
}

// removeMasked removes the masked members of all objects within a value. It returns false if a list has a masked item,
// whose removal would change the meaning of the others.
func removeMasked(value any) bool {
	switch v := value.(type) {
	case string:
		return !IsRedacted(v)
	case []any:
		return !slices.ContainsFunc(v, func(item any) bool { return !removeMasked(item) })
	case map[string]any:
		for key, member := range v {
			if text, isText := member.(string); isText && IsRedacted(text) {
				delete(v, key)
			} else if !removeMasked(member) {
				return false
			}
		}
	}
	return true
}
