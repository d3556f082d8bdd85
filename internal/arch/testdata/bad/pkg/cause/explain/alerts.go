package explain

import (
	_ "github.com/triflow/triflow/pkg/alert"         // want: pkg/cause/explain must not import pkg/alert
	_ "github.com/triflow/triflow/pkg/detect/series" // want: pkg/cause/explain must not import pkg/detect/series
	_ "github.com/triflow/triflow/pkg/diff"
	_ "github.com/triflow/triflow/pkg/incident" // want: pkg/cause/explain must not import pkg/incident
)
