package config

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDelayLevels(t *testing.T) {
	t.Parallel()
	c, err := Parse("messageDelayLevel=1s\nmessageDelayLevel=90s  2m 0s 3h 366d")
	require.NoError(t, err)
	require.Equal(t, []time.Duration{90 * time.Second, 2 * time.Minute, 0, 3 * time.Hour, 366 * day}, c.DelayLevels)
	for _, levels := range []string{
		"5", "s", "1ms", "1.5h", "-1s", "1s,2s", "367d", "9223372036854775807d", strings.Repeat("1s ", 1025),
	} {
		requireIgnored(t, "", "messageDelayLevel", levels, "expected")
	}
}
