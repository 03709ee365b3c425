package archives_test

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// remembersMissing reports a missing file as missing until it writes that file itself.
type remembersMissing struct {
	archive.Storage
	missing sync.Map
}

func (s *remembersMissing) Get(ctx context.Context, name string) ([]byte, error) {
	if _, missing := s.missing.Load(name); missing {
		return nil, fs.ErrNotExist
	}
	data, err := s.Storage.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		s.missing.Store(name, true)
	}
	return data, err
}

func (s *remembersMissing) Put(ctx context.Context, name string, data []byte) error {
	defer s.missing.Delete(name)
	return s.Storage.Put(ctx, name, data)
}

func TestAnIdleOwnerOnNFSAnswersTheFirstQuestion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		opts := emptyWithArchive(dir, "")
		opts.Archive.Storage = &remembersMissing{Storage: opts.Archive.Storage}
		hosttest.OpenHost(t, opts)
		time.Sleep(80 * time.Second)
		_, err := kv.OpenHost(t.Context(), emptyWithArchive(dir, ""))
		require.ErrorContains(t, err, "may be alive")
	})
}
