package incident

import "fmt"

// String describes the impact in one sentence.
func (i Impact) String() string {
	affected := fmt.Sprintf("%d components are affected", len(i.Entities))
	if len(i.Entities) == 1 {
		affected = "1 component is affected"
	}
	switch {
	case i.Failed > 0 && i.Slowed > 0:
		return fmt.Sprintf("%s; about %.0f of %.0f requests failed and up to %.0f were slow.", affected, i.Failed, i.Requests, i.Slowed)
	case i.Failed > 0:
		return fmt.Sprintf("%s; about %.0f of %.0f requests failed.", affected, i.Failed, i.Requests)
	case i.Slowed > 0:
		return fmt.Sprintf("%s; up to %.0f of %.0f requests were slow.", affected, i.Slowed, i.Requests)
	}
	return affected + "."
}
