package data

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// busyStore gets a write before each read. Its key k is never deleted, and a read of it fails with err.
type busyStore struct {
	revision model.Revision
	err      error
}

func (s *busyStore) Range(_ context.Context, opts client.RangeOptions) (model.RangeResult, error) {
	s.revision++
	if string(opts.From) != "k" {
		return model.RangeResult{Revision: s.revision}, nil
	}
	return model.RangeResult{Revision: s.revision, Items: []model.Item{{Key: opts.From, CreateRevision: 1}}}, s.err
}

func TestOtherWritesAreProgressOnlyAfterADenialAndForALimitedTime(t *testing.T) {
	for _, readErr := range []error{nil, client.ErrUnavailable, client.ErrDenied} {
		synctest.Test(t, func(t *testing.T) {
			var reports []string
			d := deletion{
				store: &busyStore{err: readErr}, started: time.Now(),
				rest:     []model.Span{{From: []byte("k"), To: []byte("l")}},
				progress: func(format string, args ...any) { reports = append(reports, fmt.Sprintf(format, args...)) },
			}
			d.begin(model.RangeResult{}, client.ErrUnavailable)
			for range 3 {
				d.probe(t.Context())
			}
			time.Sleep(unreadableDeleteTime)
			d.probe(t.Context())
			if readErr == client.ErrDenied {
				require.Equal(t, []string{"the store is at revision 3"}, reports)
			} else {
				require.Empty(t, reports)
			}
		})
	}
}
