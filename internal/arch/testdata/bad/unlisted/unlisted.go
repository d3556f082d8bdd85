// Package unlisted is in an unknown top-level directory.
package unlisted // want: no import rule covers unlisted
