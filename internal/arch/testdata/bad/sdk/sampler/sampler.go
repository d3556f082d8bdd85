// Package sampler violates the rules for the SDK.
package sampler

import "github.com/triflow/triflow/pkg/page" // want: sdk/sampler must not import pkg/page

var _ = page.X
