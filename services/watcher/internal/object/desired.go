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

// IsRedacted reports whether a leaf of Object.Desired is masked or shortened.
func IsRedacted(leaf string) bool { return strings.Contains(leaf, digestSeparator) }

func (o *Object) isEditable() bool {
	switch o.Kind {
	case KindPod, KindEndpointSlice, KindEvent:
		return false
	case KindReplicaSet, KindJob:
		return o.Owner.Kind == ""
	}
	return true
}

func (o *Object) decodeDesired(data []byte) error {
	if !o.isEditable() {
		return nil
	}

	manifest, err := decodeManifest(o.Kind, data)
	if err != nil {
		return err
	}

	o.Desired, err = json.Marshal(redact.ManifestFunc(o.Kind, kube.Desired(o.Kind, manifest), maskLeaf))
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
