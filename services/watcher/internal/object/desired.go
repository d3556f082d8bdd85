package object

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/security/redact"
)

// digestSeparator follows a masked or shortened value in Object.Desired, and precedes a digest of the
// original. The digest shows that the value has changed, and must not leave the process.
const digestSeparator = "\x00sha256:"

// Reveal returns the text of a leaf of Object.Desired, and whether it is masked or shortened.
func Reveal(leaf string) (text string, redacted bool) {
	text, _, redacted = strings.Cut(leaf, digestSeparator)
	return text, redacted
}

// IsTransient reports whether a controller sets a taint to reflect the state of a node.
func (t Taint) IsTransient() bool {
	for _, prefix := range []string{"node.kubernetes.io/", "node.cloudprovider.kubernetes.io/", "karpenter.sh/", "node.cilium.io/"} {
		if strings.HasPrefix(t.Key, prefix) {
			return true
		}
	}
	return strings.HasSuffix(t.Key, "ClusterAutoscaler")
}

func (o *Object) isEditable() bool {
	switch o.Kind {
	case KindPod, KindEndpointSlice, KindEvent:
		return false
	case KindReplicaSet, KindJob:
		return o.Owner.Kind == ""
	}
	return true
}

func (o *Object) decodeDesired(d *document) (err error) {
	if !o.isEditable() {
		return nil
	}

	var spec map[string]any
	if err := d.decode(&spec, nil); err != nil {
		return err
	}

	desired := map[string]any{}
	switch o.Kind {
	case KindConfigMap:
		desired = configMapState(d)
	case KindNode:
		desired["metadata"] = map[string]any{"labels": o.Labels}
		desired["spec"] = map[string]any{"unschedulable": spec["unschedulable"], "taints": lastingTaints(o.Node.Taints)}
	case KindClaim:
		delete(spec, "volumeName") // set by the controller that binds the claim
		fallthrough
	default:
		desired["spec"] = maskField("spec", spec)
	}

	o.Desired, err = json.Marshal(desired)
	return err
}

// State returns the masked desired state of o by top-level field, or nil if o is nil. That of a pod has only the fields
// that can be changed in place.
func (o *Object) State() (state map[string]any) {
	switch {
	case o == nil:
	case o.Kind == KindPod:
		state = map[string]any{"spec": o.Spec.mutableState()}
	default:
		_ = json.Unmarshal(o.Desired, &state) // this package has encoded it
	}
	return state
}

func lastingTaints(all []Taint) (taints []map[string]string) {
	for _, t := range all {
		if !t.IsTransient() {
			taints = append(taints, map[string]string{"key": t.Key, "value": t.Value, "effect": t.Effect})
		}
	}
	return taints
}

func configMapState(d *document) map[string]any {
	return map[string]any{"data": maskField("data", d.Data), "binaryData": maskField("binaryData", d.BinaryData)}
}

// maskField returns a copy of a decoded JSON value in the form of Object.Desired. field is its key in its parent.
func maskField(field string, value any) any {
	return redact.ObjectFunc(field, value, maskLeaf)
}

func maskLeaf(original string, maskText func(string) string) string {
	return leaf(original, maskText(head(original)))
}

func maskMessage(s string) string {
	if s == "" {
		return ""
	}
	return truncate.Valid(redact.Text(head(s)), kube.MaxValueBytes)
}

// head limits the work of masking. It does not cut within a word, because a part of a credential may
// not be recognized.
func head(s string) string {
	if len(s) <= kube.MaxValueBytes {
		return s
	}
	return s[:strings.LastIndexAny(s[:kube.MaxValueBytes], " \t\n,")+1] + "..."
}

// leaf returns the form in which Object.Desired has a value.
func leaf(original, masked string) string {
	if masked == original && len(masked) <= kube.MaxValueBytes {
		return original
	}
	return fmt.Sprintf("%s%s%.12x", truncate.Valid(masked, kube.MaxValueBytes), digestSeparator, sha256.Sum256([]byte(original)))
}
