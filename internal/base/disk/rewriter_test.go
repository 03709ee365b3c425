package disk_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

func TestARewrittenFileIsOldOrNewAfterAPowerFailure(t *testing.T) {
	old := bytes.Repeat([]byte("o"), 1500)
	changed := func(from, to int) []byte {
		b := bytes.Clone(old)
		clear(b[from:to])
		return b
	}
	for name, c := range map[string]struct {
		data    []byte
		inPlace bool
	}{
		"one sector":  {changed(512, 1024), true},
		"last sector": {changed(1400, 1500), true},
		"two sectors": {changed(511, 513), false},
		"shorter":     {old[:1499], false},
		"longer":      {append(bytes.Clone(old), 0), false},
	} {
		t.Run(name, func(t *testing.T) {
			for step, done := 1, false; !done; step++ {
				d := disk.New(1)
				var r fs.Rewriter
				require.NoError(t, r.Write(d, "/", "/f", old))
				before := d.Ops()
				d.CrashAt(before + step)
				done = r.Write(d, "/", "/f", c.data) == nil
				for seed := range uint64(20) {
					found, err := fs.ReadFile(d.Crash(disk.Cut{Seed: seed}), "/f")
					require.NoError(t, err)
					if done || !bytes.Equal(found, old) {
						require.Equal(t, c.data, found)
					}
				}
				if done {
					require.Equal(t, c.inPlace, d.Ops()-before == 2, "a write and a flush")
				}
			}
		})
	}
}

func TestARewriterReplacesAFileThatIsMissingOrCannotBeFlushed(t *testing.T) {
	d := disk.New(1)
	var r fs.Rewriter
	write := func(text string) {
		require.NoError(t, r.Write(d, "/", "/f", []byte(text)))
		found, err := fs.ReadFile(d.Crash(disk.Cut{Keep: disk.Nothing}), "/f")
		require.NoError(t, err)
		require.Equal(t, text, string(found))
	}
	write("1")
	require.NoError(t, d.Remove("/f"))
	write("2")
	d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpDatasync}, Count: 1})
	write("3")
}
