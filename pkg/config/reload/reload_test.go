package reload_test

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testca"
	"github.com/triflow/triflow/pkg/config/reload"
)

func TestReloadKeepsLastGoodValue(t *testing.T) {
	file := filepath.Join(t.TempDir(), "value")
	write := func(text string) { testca.WriteFile(t, file, []byte(text)) }
	var warned []error
	write("one")

	v, err := reload.New(func(read reload.ReadFunc) (string, error) {
		text, err := read(file)
		if err == nil && len(text) == 0 {
			err = errors.New("empty")
		}
		return string(text), err
	}, func(err error) { warned = append(warned, err) }, 0)
	require.NoError(t, err)
	require.Equal(t, "one", v.Get())
	write("two")
	require.Equal(t, "two", v.Get())
	write("")

	for range 3 {
		require.Equal(t, "two", v.Get())
	}
	require.Len(t, warned, 1, "a persistent failure is reported once")
	write("three")
	require.Equal(t, "three", v.Get())
}

func TestCheckInterval(t *testing.T) {
	file := filepath.Join(t.TempDir(), "value")
	testca.WriteFile(t, file, []byte("one"))
	synctest.Test(t, func(t *testing.T) {
		v, err := reload.New(func(read reload.ReadFunc) (string, error) {
			text, err := read(file)
			return string(text), err
		}, func(err error) { t.Error(err) }, time.Minute)
		require.NoError(t, err)
		time.Sleep(time.Minute) // fake time
		require.Equal(t, "one", v.Get())
		testca.WriteFile(t, file, []byte("two"))
		time.Sleep(time.Minute - time.Nanosecond)
		require.Equal(t, "one", v.Get())
		time.Sleep(time.Nanosecond)
		require.Equal(t, "two", v.Get())
	})
}
