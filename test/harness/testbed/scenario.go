package testbed

import "net/http"

// Edge is a caller and a callee. Client is empty for the load generator.
type Edge struct{ Client, Server string }

// result is the way in which a call ends.
type result int

const (
	succeeds result = iota
	fails
	// timesOut is a failure for the caller only.
	timesOut
)

type call struct {
	client, server string
	result         result
}

// scenario is a request to the storefront with the response and the calls that it causes.
type scenario struct {
	percent            int
	method, path, body string
	status             int
	calls              []call
}

func scenarios() []scenario {
	withProduct := func(calls ...call) []call {
		return append(calls, call{Storefront, Catalog, succeeds}, call{Catalog, Redis, succeeds}, call{Catalog, PostgreSQL, succeeds})
	}
	return []scenario{
		{33, http.MethodGet, "/products/7", "", http.StatusOK, withProduct(call{"", Storefront, succeeds})},
		{10, http.MethodGet, "/products/999", "", http.StatusNotFound, withProduct(call{"", Storefront, succeeds})},
		{22, http.MethodPost, "/checkout", `{"product":3,"card":"test"}`, http.StatusOK, withProduct(
			call{"", Storefront, succeeds}, call{Storefront, Orders, succeeds}, call{Orders, Payments, succeeds},
			call{Payments, PostgreSQL, succeeds}, call{Orders, PostgreSQL, succeeds},
		)},
		{4, http.MethodPost, "/checkout", `{"product":3,"card":""}`, http.StatusInternalServerError, withProduct(
			call{"", Storefront, fails}, call{Storefront, Orders, fails}, call{Orders, Payments, fails}, call{Payments, PostgreSQL, fails},
		)},
		{30, http.MethodGet, "/report", "", http.StatusOK, withProduct(
			call{"", Storefront, succeeds}, call{Storefront, Orders, succeeds}, call{Orders, PostgreSQL, succeeds}, call{Orders, Redis, succeeds},
		)},
		{1, http.MethodGet, "/tracking", "", http.StatusInternalServerError, []call{{"", Storefront, fails}, {Storefront, Orders, timesOut}}},
	}
}
