package config_test

import (
	"flag"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

func TestArchiveFlagsOverrideTheFile(t *testing.T) {
	const key = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	var settings config.Flags
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	settings.Define(flags)
	require.NoError(t, flags.Parse([]string{
		"--archive", "backups", "--archive-keep", "168h", "--archive-snapshot-every", "1h", "--archive-recipients", key,
	}))
	c := config.Config{Archive: config.Archive{To: "s3://bucket", Interval: config.Duration(time.Second), Keep: 1}}
	require.NoError(t, settings.Apply(&c))
	require.True(t, filepath.IsAbs(c.Archive.To))
	opts, err := c.Archive.Options()
	require.NoError(t, err)
	require.NotNil(t, opts.Storage)
	require.NotNil(t, opts.Encrypt)
	require.Equal(t, []time.Duration{time.Second, time.Hour, 168 * time.Hour},
		[]time.Duration{opts.Interval, opts.SnapshotEvery, opts.Keep})
}

func TestArchiveKeepZeroStopsPruning(t *testing.T) {
	var settings config.Flags
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	settings.Define(flags)
	c := config.Config{Archive: config.Archive{To: t.TempDir(), Keep: config.Duration(time.Hour)}}
	require.NoError(t, settings.Apply(&c))
	require.Equal(t, config.Duration(time.Hour), c.Archive.Keep, "without the flag, the file applies")
	require.NoError(t, flags.Parse([]string{"--archive-keep", "0"}))
	require.NoError(t, settings.Apply(&c))
	require.Zero(t, c.Archive.Keep)
}

func TestWrongArchiveSettingsAreNamed(t *testing.T) {
	to := t.TempDir()
	for problem, archive := range map[string]config.Archive{
		"archive.to: expected a directory":      {Keep: 1},
		"archive.to: expected an absolute path": {To: "backups"},
		"archive.to: the archive's URL":         {To: "s3:/bucket"},
		"archive.interval":                      {To: to, Interval: 1},
		"archive.snapshot_every":                {To: to, SnapshotEvery: -1},
		"archive.keep":                          {To: to, Keep: -1},
		"archive.recipients":                    {To: to, Recipients: []string{"secret"}},
	} {
		c := config.Config{Archive: archive}
		c.SetDefaults()
		require.ErrorContains(t, c.Validate(), problem)
	}
}
