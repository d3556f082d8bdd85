package reports

import (
	"maps"
	"strings"

	"github.com/triflow/triflow/test/harness/replay"
	"github.com/triflow/triflow/test/harness/restcheck"
)

// verify compares a response with an expectation. An expectation about a cause is scored. The incidents
// that it requires must exist whatever their cause, which is a second check and a test.
func verify(e restcheck.Check, response any) []replay.Check {
	if !isAboutCause(e) {
		return []replay.Check{result(replay.Test, e, response)}
	}

	checks := []replay.Check{result(replay.Score, e, response)}
	if requiresItems(e) {
		checks = append(checks, result(replay.Test, withoutCause(e), response))
	}
	return checks
}

func result(kind replay.Kind, e restcheck.Check, response any) replay.Check {
	check := replay.Check{Kind: kind, Name: e.What, Passed: true}

	if err := e.VerifyResponse(response); err != nil {
		check.Passed = false
		check.Got = strings.TrimPrefix(err.Error(), e.What+": ")
	}
	return check
}

func isAboutCause(e restcheck.Check) bool {
	// A forbidden page, or a forbidden incident before the fault, is about a harmless event.
	isLimited := e.Where["severity"] != "" || e.Query["end_time"] != ""
	if e.Get != "/api/v1/incidents" || isLimited && !requiresItems(e) {
		return false
	}
	return hasCauseCondition(e) || e.Field == "title" && requiresItems(e)
}

func hasCauseCondition(e restcheck.Check) bool {
	for path := range e.Where {
		if isCauseField(path) {
			return true
		}
	}
	return false
}

func isCauseField(path string) bool { return path == "title" || strings.HasPrefix(path, "causes.") }

func requiresItems(e restcheck.Check) bool { return wantedItems(e) > 0 }

func wantedItems(e restcheck.Check) float64 {
	if e.Min != nil {
		return *e.Min
	}
	if list, ok := e.Equals.([]any); ok {
		return float64(len(list))
	}

	count, _ := e.Equals.(float64)
	return count
}

// withoutCause returns an expectation that only counts the incidents that e requires.
func withoutCause(e restcheck.Check) restcheck.Check {
	wanted := wantedItems(e)
	count := restcheck.Check{What: e.What + ", with any cause", Items: e.Items, Where: maps.Clone(e.Where), Reduce: "count", Equals: wanted}

	if hasCauseCondition(e) || e.Min != nil {
		maps.DeleteFunc(count.Where, func(path, _ string) bool { return isCauseField(path) })
		count.Min = &wanted
	}
	return count
}
