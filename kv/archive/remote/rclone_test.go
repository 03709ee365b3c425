//go:build drill

package remote

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/s3test"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/archive/archivetest"
)

func TestRealS3(t *testing.T) {
	isolate(t)
	server := s3test.Start(t)
	open := func(url string) archive.Storage {
		storage, err := Open(url)
		require.NoError(t, err)
		return storage
	}
	t.Run("Conformance", func(t *testing.T) {
		archivetest.TestStorage(t, open(server.URL("a/b")), 2100) // a page has 1,000 keys
	})
	t.Run("LargestFile", func(t *testing.T) {
		storage, data := open(server.URL("large")), make([]byte, archive.MaxFileBytes)
		data[len(data)-1] = 1
		require.NoError(t, storage.Put(t.Context(), "file", data))
		got, err := storage.Get(t.Context(), "file")
		require.NoError(t, err)
		require.True(t, string(got) == string(data))
	})
	t.Run("PrefixesAreSeparate", func(t *testing.T) {
		require.NoError(t, open(server.URL("grün 1+1")).Put(t.Context(), "data/file", []byte("x")))
		require.FileExists(t, filepath.Join(server.Dir, "grün 1+1", "data", "file"))
		for prefix, want := range map[string][]string{"grün 1+1": {"data/file"}, "grün": nil, "": nil} {
			names, err := open(server.URL(prefix)).List(t.Context(), "data")
			require.NoError(t, err)
			require.Equal(t, want, names, prefix)
		}
	})
	t.Run("MissingBucket", func(t *testing.T) {
		_, err := open(strings.Replace(server.URL("a"), "backups", "missing", 1)).Get(t.Context(), "file")
		require.ErrorContains(t, err, "NoSuchBucket")
		require.NotErrorIs(t, err, fs.ErrNotExist)
	})
	t.Run("WrongSecret", func(t *testing.T) {
		t.Setenv("AWS_SECRET_ACCESS_KEY", testSecret)
		err := open(server.URL("a")).Put(t.Context(), "file", []byte("x"))
		require.ErrorContains(t, err, "SignatureDoesNotMatch")
		require.NotContains(t, err.Error(), testSecret)
	})
}
