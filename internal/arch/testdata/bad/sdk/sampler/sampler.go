// Package sampler breaks the rule of the SDK.
package sampler

import "github.com/triflow/triflow/pkg/rpc/pagination" // want: sdk/sampler imports pkg/rpc/pagination

var _ = page.X
