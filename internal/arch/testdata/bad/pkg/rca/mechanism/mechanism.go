package mechanism

import _ "github.com/triflow/triflow/pkg/rca/fallback/rank" // want: must not import pkg/rca/fallback/rank
