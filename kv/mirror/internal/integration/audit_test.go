package integration_test

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// replaceable is a DB that can be replaced by another. As with a client, no watch reports that.
type replaceable struct {
	model.DB
	next           model.DB
	replaced, down atomic.Bool
}

func (r *replaceable) current() model.DB {
	if r.replaced.Load() {
		return r.next
	}
	return r.DB
}

func (r *replaceable) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	if r.down.Load() {
		return model.RangeResult{}, errDown
	}
	return r.current().Range(ctx, opts)
}

func (r *replaceable) Watch(ctx context.Context, opts model.WatchOptions) iter.Seq2[model.WatchBatch, error] {
	return r.current().Watch(ctx, opts)
}

func TestAMirrorReloadsFromAStoreThatReusesItsRevisions(t *testing.T) {
	for name, c := range map[string]struct {
		lost, instead model.Op
		want          string
		largeValues   int
		outage        time.Duration
	}{
		"another value": {put("m/z", "1"), put("m/z", "2"), "m/z 1>2", 0, 0},
		"a lost put":    {put("m/z", "1"), put("other", ""), "m/z 1>", 0, 0},
		"a lost delete": {del("m/a"), put("other", ""), "m/a >1", 0, 0},
		"a large range": {put("m/z", "1"), put("m/z", "2"), "m/z 1>2", 20, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 1, func(t *testing.T, f *fixture) {
				restored := &fixture{kvtest.NewWith(t, 1, kvtest.Options{}), t, f.ctx}
				for _, each := range []*fixture{f, restored} {
					each.do(put("m/a", "1"))
					for i := range c.largeValues {
						each.do(put(fmt.Sprint("m/", i), strings.Repeat("x", 20<<10)))
					}
				}
				f.do(c.lost)
				restored.do(c.instead)
				restored.do(put("other", ""))
				db := &replaceable{DB: f.Store(0), next: restored.Store(0)}
				m := f.mirror(db)
				next := subscribe(t, f, m)
				next()

				db.down.Store(true)
				time.Sleep(c.outage)
				db.replaced.Store(true)
				db.down.Store(false)
				time.Sleep(2 * time.Second)
				require.NoError(t, m.Stale())
				restored.requireEqualsStore(f.wait(m, 0))
				require.Equal(t, []string{c.want}, next())
			})
		})
	}
}

func TestChangesDuringAnAuditCauseNoReload(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, f *fixture) {
		p := &proxy{DB: slowWatch{f.Store(0)}}
		m := f.mirror(p)
		for i := range 100 {
			f.do(put(fmt.Sprint("m/", i%7), strings.Repeat("x", i%5*10<<10)), del(fmt.Sprint("m/", (i+3)%7)))
			time.Sleep(110 * time.Millisecond)
		}
		require.NoError(t, m.Stale())
		require.EqualValues(t, 1, p.pages.Load())
	})
}

// restorable reports its cluster as a client does.
type restorable struct{ replaceable }

func (r *restorable) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	revisions.ReportCluster(ctx, fmt.Sprint("restored: ", r.replaced.Load()))
	return r.replaceable.Range(ctx, opts)
}

func TestAMirrorReloadsAsSoonAsItsClusterIsAnother(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, f *fixture) {
		restored := &fixture{kvtest.NewWith(t, 1, kvtest.Options{}), t, f.ctx}
		f.do(put("m/a", "lost"))
		restored.do(put("m/a", "instead"))
		db := &restorable{replaceable{DB: f.Store(0), next: restored.Store(0)}}
		m := f.mirror(db)
		f.wait(m, 1)
		db.replaced.Store(true)
		s, err := m.Sync(f.ctx)
		require.NoError(t, err)
		restored.requireEqualsStore(s)
	})
}
