package kube

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// MaxRevertBytes limits the patch or the manifest of a Revert.
const MaxRevertBytes = 16 << 10

// Revert describes the write that undoes an edit. It has no masked value.
type Revert struct {
	// APIVersion is the API version of the object, such as "apps/v1".
	APIVersion string `json:"api_version"`
	// UID identifies the object that has resulted from the edit. It is empty for a deletion.
	UID string `json:"uid,omitempty"`
	// ResourceVersion identifies the write that has ended the previous state. For some minutes, the API server still serves
	// that state. It is empty if there was no previous state.
	ResourceVersion string `json:"resource_version,omitempty"`
	// Patch is a JSON Patch that undoes an update. It fails if its fields were edited again.
	Patch json.RawMessage `json:"patch,omitempty"`
	// Manifest is the last state of a deleted object, or of the object that a created one has replaced.
	Manifest json.RawMessage `json:"manifest,omitempty"`
	// Omitted has the paths that Patch or Manifest lacks, because their values are masked or too long. It has at most
	// MaxFields elements.
	Omitted []string `json:"omitted,omitempty"`
}

// ReplacesObject reports whether e has created an object in place of a deleted one with the same name.
func (e Edit) ReplacesObject() bool {
	return e.Operation == Created && e.Revert != nil && e.Revert.ResourceVersion != ""
}

var (
	apiVersionForm = regexp.MustCompile(`^([a-z0-9][a-z0-9.-]*/)?v\d+([a-z]+\d+)?$`)
	kindForm       = regexp.MustCompile(`^[A-Z][A-Za-z0-9]*$`)
)

// validate checks that r, which may be nil, concerns only the given object.
func (r *Revert) validate(o Object) error {
	switch {
	case r == nil:
		return nil
	case !apiVersionForm.MatchString(r.APIVersion) || !kindForm.MatchString(o.Kind):
		return fmt.Errorf("revert.api_version and object.kind must identify a Kubernetes resource, got %q and %q", r.APIVersion, o.Kind)
	case strings.EqualFold(o.Kind, "Secret"):
		return errors.New("a Secret cannot be reverted")
	case len(r.Patch)+len(r.Manifest) > MaxRevertBytes || len(r.Omitted) > MaxFields:
		return fmt.Errorf("revert must have at most %d bytes and %d omitted paths", MaxRevertBytes, MaxFields)
	case r.Manifest == nil:
		return nil
	}

	// Unlike the API server, a struct would also accept keys in another case.
	var manifest map[string]any
	if err := json.Unmarshal(r.Manifest, &manifest); err != nil {
		return fmt.Errorf("decode revert.manifest: %w", err)
	}

	metadata, _ := nestedMap(manifest, "metadata")
	namespace, _ := metadata["namespace"].(string)

	isSameObject := manifest["apiVersion"] == r.APIVersion && manifest["kind"] == o.Kind && metadata["name"] == o.Name && namespace == o.Namespace
	if !isSameObject || manifest["items"] != nil {
		return fmt.Errorf("revert.manifest must describe %s", o)
	}
	return nil
}
