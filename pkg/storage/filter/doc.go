// Package filter defines typed conditions on one span or log record, which storage engines
// evaluate. The text form is the condition syntax of TraceQL, without the braces:
//
//	resource.service.name = "cart" && (span.http.response.status_code >= 500 || duration > 1s)
//	log.user.tier =~ "gold|silver" && !(resource.region = "eu") && log.retry != nil
//
// && and || have equal precedence and associate to the left.
//
// A field has any number of values: none if it is absent, and one for each event or link that has
// it. If a key is repeated within one list of attributes, the first occurrence is used. An array is
// replaced by its elements, without recursion. A Comparison or Regexp holds if any value satisfies
// it, whatever the operator, and two conditions may be satisfied by different values. A key also
// selects the map entries that have it as their dotted path; see Nested.
//
// As in Tempo, a value of a different type is neither equal nor unequal to a literal. Two integers
// are compared exactly. An integer and a double are compared as doubles, following IEEE 754. A
// duration is an integer number of nanoseconds. Strings are ordered bytewise. Bytes, maps and empty
// values satisfy only Exists and comparisons with TypeText.
//
// Terms and Statistics let a store exclude data without evaluating an expression on it.
//
// Expressions are immutable and safe for concurrent use.
package filter
