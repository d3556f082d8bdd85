package gateway

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"slices"
)

//go:embed openapi/triflow.swagger.json
var generatedOpenAPI []byte

const apiDescription = "Triflow is an observability backend for OpenTelemetry traces, metrics and logs. " +
	"This API searches telemetry, reports incidents with their root causes, and manages sampling policies and remediation plans.\n\n" +
	"If authentication is enabled, send the header `Authorization: Bearer TOKEN`. The header `X-Scope-OrgID` selects a tenant. " +
	"Errors are `google.rpc.Status` messages."

// openAPIDocument returns the OpenAPI v2 description in JSON for a version of Triflow.
func openAPIDocument(version string) ([]byte, error) {
	type tag struct {
		Name        string `json:"name"`
		Description string `json:"description,omitempty"`
	}
	var doc struct {
		Info, Tags json.RawMessage
		Paths      map[string]map[string]struct{ Tags []string }
	}
	var tags []tag
	if err := json.Unmarshal(generatedOpenAPI, &doc); err != nil {
		return nil, fmt.Errorf("parse OpenAPI description: %w", err)
	}
	if err := json.Unmarshal(doc.Tags, &tags); err != nil {
		return nil, fmt.Errorf("parse OpenAPI tags: %w", err)
	}

	// The generator also lists internal services, which have no operations.
	var used []string
	for _, operations := range doc.Paths {
		for _, operation := range operations {
			used = append(used, operation.Tags...)
		}
	}

	isUnused := func(t tag) bool { return !slices.Contains(used, t.Name) }
	tags = slices.DeleteFunc(tags, isUnused)

	info := map[string]string{"title": "Triflow API", "description": apiDescription, "version": version}
	return replaceValue(replaceValue(generatedOpenAPI, doc.Info, info), doc.Tags, tags), nil
}

// replaceValue substitutes a top-level value of document and preserves the order of all keys.
func replaceValue(document []byte, old json.RawMessage, value any) []byte {
	encoded, _ := json.MarshalIndent(value, "  ", "  ") // the values contain only strings
	return bytes.Replace(document, old, encoded, 1)
}
