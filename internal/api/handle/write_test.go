package handle

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// failingStore is the only store of its Remotes. It counts its puts.
type failingStore struct {
	Store
	grantErr error
	// putErrs has the errors of the first puts. Later ones succeed.
	putErrs []error
	puts    int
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

func (s *failingStore) Range(context.Context, model.RangeOptions) (model.RangeResult, error) {
	return model.RangeResult{}, nil
}

func (s *failingStore) PutWith(context.Context, []byte, []byte, model.PutOptions) (model.Revision, error) {
	s.puts++
	if s.puts > len(s.putErrs) {
		return 1, nil
	}
	return 0, s.putErrs[s.puts-1]
}

func TestAWriteLeavesItsSessionOnlyAfterARefusal(t *testing.T) {
	largeAnswer := &model.InvalidError{Field: "answer", Err: model.ErrTooLarge}
	for name, test := range map[string]struct {
		store failingStore
		puts  int
	}{
		"large answer": {failingStore{putErrs: []error{largeAnswer}}, 1},
		"large entry":  {failingStore{putErrs: []error{model.ErrTooLarge, model.ErrTooLarge}}, 2},
		"quota":        {failingStore{grantErr: model.ErrQuota}, 1},
		"closed":       {failingStore{grantErr: once.ErrClosed}, 0},
		"outage":       {failingStore{grantErr: errors.New("unavailable")}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			registry := NewRegistry(&test.store, nil)
			defer registry.Close(t.Context())
			_, err := registry.Handle("store", nil).Put(t.Context(), []byte("k"), nil)
			require.Equal(t, test.puts, test.store.puts, err)
		})
	}
}
