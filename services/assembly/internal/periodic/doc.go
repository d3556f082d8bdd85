// Package periodic logs the health of repeated operations without logging every failure.
package periodic
