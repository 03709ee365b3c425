package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestFlags requires that what is not there is refused.
func TestFlags(t *testing.T) {
	t.Parallel()
	s, err := parseFlags([]string{"-only", "a,b", "-only", "c", "-limit", "3s",
		"-jobs", "2", "-results", "r", "-o", "json"})
	require.NoError(t, err)
	require.Equal(t,
		settings{only: []string{"a", "b", "c"}, jobs: 2, limit: 3 * time.Second, results: "r", json: true}, s)
	_, err = parseFlags([]string{"-o", "yaml"})
	require.ErrorContains(t, err, "yaml")
	_, err = parseFlags([]string{"-jobs", "0"})
	require.Error(t, err)
	_, err = parseFlags([]string{"stray"})
	require.ErrorContains(t, err, "stray")
	_, err = choose(drivers, []string{"nobody"}, func(d driver) string { return d.name }, "driver")
	require.EqualError(t, err, `there is no driver "nobody"`)
}
