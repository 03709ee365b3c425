package txscope

import (
	"context"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Lifetime is embedded in a DB that can end without a host: a client, a handle or a session.
type Lifetime struct {
	alive  context.Context
	reason func() error
}

// NewLifetime returns a lifetime that ends with alive. From then on, reason returns an error.
func NewLifetime(alive context.Context, reason func() error) *Lifetime {
	return &Lifetime{alive, reason}
}

type work = func(context.Context) error

// limit returns work that is canceled when the lifetime ends, and then fails with its reason.
func (l *Lifetime) limit(do work) work {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(l.alive, cancel)()
		err := do(ctx)
		if err != nil && l.alive.Err() != nil {
			return l.reason()
		}
		return err
	}
}

// WhileOpen calls do, and cancels it when the DB that db is or wraps ends. Otherwise work that pauses between two
// requests would outlast Close, which fails a test under testing/synctest. A host also waits for do when it closes.
func WhileOpen(ctx context.Context, db model.DB, do work) error {
	type hosted interface {
		WhileOpen(context.Context, work) error
	}
	inner := unwrap(db)
	if lifetime, ok := inner.(interface{ limit(work) work }); ok {
		do = lifetime.limit(do)
	}
	if store, ok := inner.(hosted); ok {
		return store.WhileOpen(ctx, do)
	}
	return do(ctx)
}
