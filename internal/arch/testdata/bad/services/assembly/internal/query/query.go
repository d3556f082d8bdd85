// Package query may perform I/O but violates the layering of its service.
package query

import (
	_ "os"

	_ "github.com/triflow/triflow/internal/testing/testenv"               // want: must not import
	_ "github.com/triflow/triflow/services/assembly"              // want: must not import
	_ "github.com/triflow/triflow/services/assembly/internal/api" // want: must not import
	_ "github.com/triflow/triflow/services/assembly/internal/model"
	_ "github.com/triflow/triflow/services/assembly/internal/tracestore"
	_ "github.com/triflow/triflow/services/assembly/internal/tracestore/embedded" // want: must not import
)
