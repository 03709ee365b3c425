package handle

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// failingStore is the only store of its Remotes. It counts its puts.
type failingStore struct {
	Store
	grantErr, putErr error
	puts             int
}

func (s *failingStore) Open(_ string, id *atomic.Uint64) Store {
	id.Store(1)
	return s
}

func (s *failingStore) Forget(string, uint64) {}

func (s *failingStore) KnownID(string) uint64 { return 0 }

func (s *failingStore) GrantID(context.Context, model.LeaseID, time.Duration) error {
	return s.grantErr
}

func (s *failingStore) Revoke(context.Context, model.LeaseID) error { return nil }

func (s *failingStore) PutWith(context.Context, []byte, []byte, model.PutOptions) (model.Revision, error) {
	s.puts++
	return 0, s.putErr
}

func TestAWriteLeavesItsSessionOnlyAfterARefusal(t *testing.T) {
	for name, test := range map[string]struct {
		store failingStore
		puts  int
	}{
		"large answer": {failingStore{putErr: &model.InvalidError{Field: "answer", Err: model.ErrTooLarge}}, 1},
		"large entry":  {failingStore{putErr: model.ErrTooLarge}, 2},
		"quota":        {failingStore{grantErr: model.ErrQuota}, 1},
		"closed":       {failingStore{grantErr: once.ErrClosed}, 0},
		"outage":       {failingStore{grantErr: errors.New("unavailable")}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			table := NewTable(&test.store, nil)
			defer table.Close(t.Context())
			_, err := table.Handle("store", nil).Put(t.Context(), []byte("k"), nil)
			require.Equal(t, test.puts, test.store.puts, err)
		})
	}
}
