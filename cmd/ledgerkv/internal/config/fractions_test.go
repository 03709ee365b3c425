package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFractionsOfTheDiskAreRead(t *testing.T) {
	t.Parallel()
	c, err := load(t, `{"groups": [{"trim_any_hour_from": 1, "trim_any_age_from": 0.85}]}`)
	require.NoError(t, err)
	require.Equal(t, 1.0, c.Groups[0].TrimAnyHourFrom)
	require.Equal(t, 0.85, c.Groups[0].TrimAnyAgeFrom)

	for value, want := range map[string]string{
		`"85%"`: "groups[0].trim_any_age_from: expected a number, found",
		`1e999`: "groups[0].trim_any_age_from: expected a number, found the number 1e999, which is too large",
	} {
		_, err := load(t, `{"groups": [{"trim_any_age_from": `+value+`}]}`)
		require.ErrorContains(t, err, want)
	}
}
