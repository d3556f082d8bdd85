package multivariate

import (
	"fmt"
	"slices"
)

// Method selects how rows are scored.
type Method string

// Methods. Decision record 0061 compares their accuracy and cost.
const (
	Mahalanobis     Method = "mahalanobis"
	IsolationForest Method = "iforest"
	SVMRBF          Method = "ocsvm-rbf"
	SVMLinear       Method = "ocsvm-linear"
	SVMPolynomial   Method = "ocsvm-polynomial"
)

// Methods returns all methods, the default first.
func Methods() []Method {
	return []Method{Mahalanobis, IsolationForest, SVMRBF, SVMLinear, SVMPolynomial}
}

// ParseMethod returns the method with the given name, or an error that lists the valid names.
func ParseMethod(name string) (Method, error) {
	if !slices.Contains(Methods(), Method(name)) {
		return "", fmt.Errorf("method must be one of %v, got %q", Methods(), name)
	}
	return Method(name), nil
}
