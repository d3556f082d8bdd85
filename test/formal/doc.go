// Package formal runs the Spin model checks of the top-level formal directory as an integration test.
package formal
