package system

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyTimesThatAreSetAreShifted(t *testing.T) {
	const request = `{"startTimeUnixNano":"0","timeUnixNano":"1800000000000000000","asInt":"1800000000000000000"}`
	const want = `{"startTimeUnixNano":"0","timeUnixNano":"1800000060000000000","asInt":"1800000000000000000"}`

	require.Equal(t, want, string(shiftTimes([]byte(request), time.Minute)))
}
