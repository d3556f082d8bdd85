package gateway

import (
	"bytes"
	_ "embed"
	"encoding/json"
)

// generatedOpenAPI is the output of tools/openapi.sh.
//
//go:embed openapi/triflow.json
var generatedOpenAPI []byte

// openAPIDocument returns the OpenAPI 3.1 description in JSON for a version of Triflow.
func openAPIDocument(version string) []byte {
	quoted, _ := json.Marshal(version) // encoding a string cannot fail
	return bytes.Replace(generatedOpenAPI, []byte(`"TRIFLOW_VERSION"`), quoted, 1)
}
