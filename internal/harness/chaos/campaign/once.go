package campaign

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// lossy wraps a store so that some requests are sent twice, and some replies are lost.
type lossy struct {
	coord.Store
	workload *workload
}

// Txn runs a transaction.
func (l *lossy) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	r, err := l.Store.Txn(ctx, txn)
	switch rand.IntN(10) {
	case 0:
		if err == nil {
			err = client.ErrUncertain
		}
	case 1:
		l.workload.start(func() {
			l.workload.rest(rand.N(time.Second))
			late, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
			defer cancel()
			_, _ = l.Store.Txn(late, txn) // whatever the reply, it must change nothing
		})
	}
	if errors.Is(err, client.ErrUncertain) {
		l.workload.counted(sessionWrite, err)
	}
	return r, err
}

// writeOnce writes in one session after another. Each write increments the version of the session's
// key, so the next write detects one that was applied twice or not at all.
func (w *workload) writeOnce(c *client.Client) {
	for n := 0; w.ctx.Err() == nil; n++ {
		ctx, cancel := call()
		session, err := coord.NewSession(ctx, &lossy{c, w}, coord.SessionOptions{})
		cancel()
		if !w.counted(sessionWrite, err) {
			continue
		}
		key := fmt.Appendf(nil, "once/%d", n)
		least, most := w.writeIn(session, key)
		ctx, cancel = call()
		_ = session.Close(ctx) // otherwise it expires
		if last, err := c.Get(ctx, key); err == nil || errors.Is(err, client.ErrNotFound) {
			w.checkWriteCount(key, least, most, last.Version)
		}
		cancel()
	}
}

// writeIn writes in a session for a while, and returns bounds on the number of writes that were
// applied.
func (w *workload) writeIn(session *coord.Session, key []byte) (least, most uint64) {
	for end := w.rec.Now() + sessionLife; w.ctx.Err() == nil && w.rec.Now() < end; w.rest(rand.N(maxPause)) {
		ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
		r, err := session.Txn(ctx, model.Do(model.Put(key, nil), model.Get(key)))
		cancel()
		if !w.counted(sessionWrite, err) { // the session has ended during the write
			return least, least + 1
		}
		least++
		w.checkWriteCount(key, least, least, r.Results[1].Item.Version)
	}
	return least, least
}

// sessionLife is how long each session is used.
const sessionLife = 10 * time.Second

// checkWriteCount checks how often a session's key was written.
func (w *workload) checkWriteCount(key []byte, least, most, version uint64) {
	if version < least || version > most {
		w.tally.violate(fmt.Sprintf(
			"a write of a session happens once: %s was written %d times, and was to be %d to %d times",
			key, version, least, most))
	}
}
