package units

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSizes(t *testing.T) {
	for text, want := range map[string]uint64{
		"010": 10, "7B": 7, "1e3": 1000, "500mb": 5e8, "4.1MB": 41e5, " 1.5 GiB": 3 << 29, "2Gi": 2 << 30, "2G": 2e9,
		"18446744073709551615": math.MaxUint64,
	} {
		got, err := Size(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "MB", "-1", "1,5GB", "1iB", "1MM", "NaN", "inf", "9000000TiB"} {
		_, err := Size(text)
		require.Error(t, err, text)
	}
}

func TestDurations(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "+1.5µs": 1500, "7d": 7 * day, "1.5d": 36 * time.Hour, "1d12h": 36 * time.Hour, "-1d": -day,
		"2 Weeks": 14 * day, "1h 30 min": 90 * time.Minute, "5 ms": 5 * time.Millisecond, "65535d": 65535 * day,
	} {
		got, err := Duration(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "-", "7", "d", "1d2", "1M", "1mo", "1y", "1d-1h", "1 0s", "99999d99999d"} {
		_, err := Duration(text)
		require.Error(t, err, text)
	}
}

func TestTimes(t *testing.T) {
	want := time.Date(2026, 3, 1, 9, 30, 0, 0, time.UTC)
	now := want.Add(24 * time.Hour)
	for _, text := range []string{
		"1d", "24hago", "1 day ago", "2026-03-01t09:30:00z", "2026-03-01 09:30:00.000+00", "2026-03-01T18:30:00+0900",
		"2026-03-01 09:30 UTC", "2026-03-01 06:00:00 -03:30", "2026-03-01 10:30:00 +0100 CET",
		"Sun Mar  1 09:30:00 UTC 2026", "Sun, 01 Mar 2026 10:30:00 +0100",
	} {
		got, _, err := parseTime(text, now)
		require.NoError(t, err, text)
		require.Equal(t, want, got.UTC(), text)
	}
	for _, text := range []string{
		"", "0", "-1h ago", "2026-03-01", "2026-03-01 09:30:00", "2026-03-01 09:30 CST", "2026-02-30 09:30Z",
	} {
		_, _, err := parseTime(text, now)
		require.Error(t, err, text)
	}
}
