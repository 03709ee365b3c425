package units

import (
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/require"
)

func TestATimeOfToday(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	now := time.Date(2026, 3, 2, 15, 0, 0, 0, berlin)
	for text, want := range map[string]string{
		"14:00": "2026-03-02T13:00:00Z", " 9:05:30 ": "2026-03-02T08:05:30Z", "14:00 utc": "2026-03-02T14:00:00Z",
		"1:00 +12": "2026-03-02T13:00:00Z", "10m ago": "2026-03-02T13:50:00Z",
	} {
		got, _, err := parseTime(text, now)
		require.NoError(t, err, text)
		require.Equal(t, want, got.UTC().Format(time.RFC3339), text)
	}
	for text, says := range map[string]string{
		"15:01": "it is only 15:00:00 +01:00", "14:30Z": "it is only 14:00:00 +00:00", "25:00": "such as 14:00",
		"2:00 pm": "such as 14:00", "14:00 CST": "such as 14:00", "2026-03-02 14:00": "with its zone",
	} {
		_, _, err := parseTime(text, now)
		require.ErrorContains(t, err, says, text)
	}
	_, _, err = parseTime("2:30", time.Date(2026, 10, 25, 12, 0, 0, 0, berlin))
	require.ErrorContains(t, err, "the clocks have changed today")
}
