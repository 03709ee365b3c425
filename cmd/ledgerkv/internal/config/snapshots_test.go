package config_test

import (
	"flag"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

// configure validates a file with one group and the given further keys, overridden by flags.
func configure(t *testing.T, group, limits, args string) (config.Config, error) {
	t.Helper()
	c, err := load(t, `{"groups": [{"id": 1, "name": "g", `+group+`}], "limits": {`+limits+`}}`)
	if err != nil {
		return c, err
	}
	var f config.Flags
	flags := flag.NewFlagSet("server", flag.ContinueOnError)
	f.Define(flags)
	require.NoError(t, flags.Parse(strings.Fields(args)))
	if err := f.Apply(&c); err != nil {
		return c, err
	}
	c.SetDefaults()
	return c, c.Validate()
}

func TestSnapshotSettingsAreAlsoReadUnderTheirSavedKeys(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{"snapshot"}, {"image"}, {"snapshot", "image"}} {
		group, limits := `"kind": "kv"`, `"cache_bytes": 0`
		for _, name := range names {
			group += `, "` + name + `_every_bytes": 7, "` + name + `_every_entries": 8`
			limits += `, "` + name + `_bytes_per_second": 1000000`
		}
		c, err := configure(t, group, limits, "")
		require.NoError(t, err, names)
		require.EqualValues(t, 7, c.Groups[0].SnapshotBytes, names)
		require.EqualValues(t, 8, c.Groups[0].SnapshotCount, names)
		require.EqualValues(t, 1000000, c.Limits.SnapshotBytesPerSecond, names)

		c, err = configure(t, group, limits, "--snapshot-bytes-per-second 2000000")
		require.NoError(t, err, names)
		require.EqualValues(t, 2000000, c.Limits.SnapshotBytesPerSecond, names)
	}
	c, err := configure(t, `"kind": "kv", "snapshot_every_bytes": 7, "image_every_bytes": 0`, "", "")
	require.NoError(t, err)
	require.EqualValues(t, 7, c.Groups[0].SnapshotBytes)
}

func TestInvalidSnapshotSettingsAreNamed(t *testing.T) {
	t.Parallel()
	const store = `"kind": "kv"`
	for _, test := range []struct{ group, limits, want string }{
		{group: store + `, "snapshot_every_bytes": 1, "image_every_bytes": 2`,
			want: "snapshot_every_bytes and image_every_bytes in groups[0] are one setting, but differ"},
		{group: store + `, "snapshot_every_entries": 1, "image_every_entries": 2`, want: "remove image_every_entries"},
		{group: store, limits: `"snapshot_bytes_per_second": 1000000, "image_bytes_per_second": 2000000`,
			want: "remove image_bytes_per_second"},
		{group: store, limits: `"snapshot_bytes_per_second": 1`, want: "limits.snapshot_bytes_per_second is 1"},
		{group: store, limits: `"image_bytes_per_second": 1`, want: "limits.snapshot_bytes_per_second is 1"},
		{group: `"kind": "log", "snapshot_every_entries": 1`, want: "expected no snapshot settings"},
	} {
		_, err := configure(t, test.group, test.limits, "")
		require.ErrorContains(t, err, test.want)
	}
}
