package identity

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
)

const samplePath = "data/" + FileName

func savedSample(t *testing.T) (f *File, d *disk.Disk, raw []byte) {
	f = &File{
		Directory: [16]byte{1}, Timeline: 2, Lineage: Lineage{ID: ID{3}, Ancestors: []ID{{4}}}, Format: 7,
		Catalog: &catalog.Founding{Empty: true}, Stopped: "why", StoppedBy: ID{5}, Ignored: []ID{{6}}, IgnoredTimeline: 8,
		Groups: []Group{{
			Definition: catalog.Definition{ID: 9, Name: "g"}, Placement: &catalog.Placement{Replicas: 3},
			Claim: 10, Dropped: true, Retired: 11,
		}},
	}
	d = disk.New(1)
	require.NoError(t, d.MkdirAll("data"))
	require.NoError(t, f.Save(d, "data"))
	raw, err := fs.ReadFile(d, samplePath)
	require.NoError(t, err)
	return f, d, raw
}

func TestGoldenFile(t *testing.T) {
	const golden = "4c4b56434c55000101000000000000000000000000000000020300000000000000000000000000000001040000000000" +
		"000000000000000000000007010001037768790500000000000000000000000000000001060000000000000000000000" +
		"00000000080109016700000103000a010b08e3a97f"
	_, _, raw := savedSample(t)
	require.Equal(t, golden, hex.EncodeToString(raw[:len(raw)/2]))
}

func TestTheFileSurvivesDamageToOneCopy(t *testing.T) {
	want, intact, raw := savedSample(t)
	for i := range raw {
		d := intact.Clone()
		require.NoError(t, d.Flip(samplePath, int64(i), 1))
		got, err := Load(d, "data", want.Directory)
		require.NoError(t, err)
		require.Equal(t, want, got)

		require.NoError(t, d.Flip(samplePath, int64((i+len(raw)/2)%len(raw)), 1))
		_, err = Load(d, "data", want.Directory)
		require.ErrorContains(t, err, "is damaged")
	}
}

func TestATruncatedFileIsRefused(t *testing.T) {
	f, d, raw := savedSample(t)
	for size := range raw {
		require.NoError(t, fs.WriteFileAtomic(d, "data", samplePath, raw[:size]))
		_, err := Load(d, "data", f.Directory)
		require.ErrorContains(t, err, "is damaged")
	}
}

func TestTheFileOfAnotherDirectoryIsIgnored(t *testing.T) {
	_, d, _ := savedSample(t)
	got, err := Load(d, "data", [16]byte{2})
	require.NoError(t, err)
	require.Equal(t, &File{Directory: [16]byte{2}}, got)
}

func TestFilesAreEqualIfTheirContentIs(t *testing.T) {
	f, _, _ := savedSample(t)
	same, _, _ := savedSample(t)
	require.True(t, f.Equal(same))
	for name, change := range map[string]func(*File){
		"header":       func(x *File) { x.Stopped = "" },
		"claim":        func(x *File) { x.Groups[0].Claim++ },
		"placement":    func(x *File) { x.Groups[0].Placement = &catalog.Placement{Replicas: 5} },
		"no placement": func(x *File) { x.Groups[0].Placement = nil },
		"no group":     func(x *File) { x.Groups = nil },
	} {
		changed := f.Clone()
		change(changed)
		require.False(t, f.Equal(changed), name)
	}
}
