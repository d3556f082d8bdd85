package incident

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/detect"
)

const (
	// errorPrefixBytes is the part of two errors that is compared. An error has its arguments at its end.
	errorPrefixBytes = 60
	// minMessageBytes excludes errors such as "context deadline exceeded", which unrelated systems share. It is a guess.
	minMessageBytes = 40
)

// hasErrorOf reports whether the group has the most frequent error of an alert, if that alert has any. Failures without a message
// are compared by their status code.
func (g Group) hasErrorOf(a *alert.Alert) bool {
	errors := a.Errors()
	if len(errors) == 0 {
		return ClassOf(a) != detect.Failed || slices.ContainsFunc(g, func(other *alert.Alert) bool { return ClassOf(other) == detect.Failed })
	}

	isSame := func(e alert.Error) bool {
		if errors[0].Template == "" {
			return e.Status == errors[0].Status
		}

		return prefixOf(e.Template) == prefixOf(errors[0].Template)
	}

	return slices.ContainsFunc(g, func(other *alert.Alert) bool { return slices.ContainsFunc(other.Errors(), isSame) })
}

func prefixOf(message string) string { return message[:min(len(message), errorPrefixBytes)] }

// quotes reports whether the error of an alert is evidence of a common fault: the group has the same long message, or an error
// that names the same remote address.
func (g Group) quotes(a *alert.Alert) bool {
	if errors := a.Errors(); len(errors) > 0 && len(errors[0].Template) >= minMessageBytes && g.hasErrorOf(a) {
		return true
	}

	address := addressOf(a)

	return address.IsValid() && slices.ContainsFunc(g, func(other *alert.Alert) bool { return addressOf(other) == address })
}

// addressOf returns the DNS resolver or else the server that the error of an alert names, or the zero value. Each host has its own
// loopback address.
func addressOf(a *alert.Alert) netip.AddrPort {
	message := messageOf(a)

	address, err := netip.ParseAddrPort(cmp.Or(fact.ResolverIn(message), fact.AddressIn(message)))
	if err != nil || address.Addr().IsLoopback() {
		return netip.AddrPort{}
	}

	return address
}

// givesReason reports whether the error of an alert says more than that a call has failed or has timed out.
func givesReason(a *alert.Alert) bool {
	message := messageOf(a)
	return fact.Specificity(message) == fact.ReasonText && !fact.IsServerError(message)
}

// messageOf returns the most frequent error message of an alert, or "".
func messageOf(a *alert.Alert) string {
	for _, e := range a.Errors() {
		if e.Template != "" {
			return cmp.Or(e.Text, e.Template)
		}
	}

	return ""
}
