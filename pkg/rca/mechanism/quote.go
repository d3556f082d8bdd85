package mechanism

import (
	"strings"

	"github.com/triflow/triflow/pkg/rca/symptom"
)

// minQuoteBytes excludes errors that unrelated services have in common, such as a status code.
const minQuoteBytes = 20

// Quotes reports whether a service fails with the error of the calls to a dependency. It then calls that dependency
// without spans. Unrelated applications time out with the same words, so outside a namespace the error must give a reason.
func (r Result) Quotes(dependency Result, sharesNamespace bool) bool {
	text := dependency.failure
	isRelated := sharesNamespace || symptom.Specificity(text) == symptom.ReasonText

	return r.isOwnFailure && !dependency.isOwnFailure && len(text) >= minQuoteBytes && strings.Contains(r.failure, text) && isRelated
}
