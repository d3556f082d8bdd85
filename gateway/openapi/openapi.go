// Package openapi embeds the REST API description generated from the protobuf API.
package openapi

import _ "embed"

// Document is an OpenAPI v2 description in JSON.
//
//go:embed triflow.swagger.json
var Document []byte
