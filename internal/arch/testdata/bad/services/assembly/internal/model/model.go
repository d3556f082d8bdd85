// Package model is an algorithm package that imports an I/O package.
package model

import _ "github.com/triflow/triflow/services/assembly/internal/tracestore" // want: must not import
