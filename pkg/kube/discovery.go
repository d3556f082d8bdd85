package kube

import (
	"encoding/json"
	"fmt"
	"strings"
)

// APIResource is a resource in a discovery document of the API server.
type APIResource struct {
	// Name is the plural in the path of the resource. A definition may choose any.
	Name       string `json:"name"`
	Kind       string `json:"kind"`
	Namespaced bool   `json:"namespaced"`
}

// FindResource returns the resource of a kind in the response for /apis/GROUP/VERSION. It returns an
// error if the response is invalid or lacks the kind.
func FindResource(response []byte, apiVersion, kind string) (APIResource, error) {
	var list struct {
		Resources []APIResource `json:"resources"`
	}

	if err := json.Unmarshal(response, &list); err != nil {
		return APIResource{}, fmt.Errorf("decode the resources of %s: %w", apiVersion, err)
	}

	for _, r := range list.Resources {
		if isSubresource := strings.Contains(r.Name, "/"); r.Kind == kind && !isSubresource {
			return r, nil
		}
	}

	return APIResource{}, fmt.Errorf("%s has no kind %s", apiVersion, kind)
}
