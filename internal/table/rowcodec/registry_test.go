package rowcodec

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

// This test is not parallel, because it changes the package's variables.
func TestALibraryWithOtherFunctionNamesIsRefused(t *testing.T) {
	require.True(t, checkProbe())

	prefix, reliable := libraryPrefix, probeIsReliable
	t.Cleanup(func() { libraryPrefix, probeIsReliable = prefix, reliable })
	libraryPrefix = "renamed."
	probeIsReliable = checkProbe

	type row struct{ Name string }
	require.Panics(t, func() { _, _ = Msgpack(reflect.TypeFor[row]()).Marshal(&row{}) })
}
