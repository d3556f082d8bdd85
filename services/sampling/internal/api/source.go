package api

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

// hasSource reports whether a document keeps the submitted text beside its normalized content.
func hasSource(name string) bool { return name == document.Policies || name == document.Shadow }

// withSource returns d, or a copy with its policies in YAML if they were not submitted as text.
func withSource(d *samplingv1.Document) *samplingv1.Document {
	if !hasSource(d.GetName()) || d.GetSource() != "" || d.GetDeleted() {
		return d
	}

	d = proto.CloneOf(d)
	d.Source = d.GetContent()

	// Another version may have stored fields that this version cannot read.
	if set, err := policy.Read([]byte(d.GetContent())); err == nil {
		if text, err := policy.Write(set); err == nil {
			d.Source = string(text)
		}
	}

	return d
}

// checkDropsAll rejects active policies that drop every trace, now or after an expiry, unless the request confirms them.
func checkDropsAll(name, content string, request interface{ GetAllowDropAll() bool }) error {
	if name != document.Policies || request.GetAllowDropAll() {
		return nil
	}

	set, err := policy.Read([]byte(content))
	if err != nil {
		return nil //nolint:nilerr // the caller validates the content
	}

	now := time.Now()

	from, drops := policy.DropsAll(set, now)
	if !drops {
		return nil
	}

	problem := "is required, because these policies drop every trace"
	if from.After(now) {
		problem += " after a policy expires at " + from.Format(time.RFC3339)
	}

	return rpc.InvalidArgument("allow_drop_all", problem)
}
