// Package gateway violates the rules for the gateway.
package gateway

import "github.com/triflow/triflow/services/beta" // want: gateway must not import services/beta

// X is used.
var X = beta.X
