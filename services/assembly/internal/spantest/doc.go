// Package spantest builds spans and stored traces for tests, which import it with a dot.
package spantest
