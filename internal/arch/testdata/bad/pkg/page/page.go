// Package page violates the rules for pkg.
package page

import "C"                                        // want: pure Go
import "github.com/triflow/triflow/services/beta" // want: pkg/page must not import services/beta

// X is used.
var X = beta.X
