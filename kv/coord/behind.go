package coord

import (
	"context"

	"github.com/ledgerkv/ledgerkv/kv/internal/guard"
)

// embeddedStore is a Store that is bound to one replica, as *kv.Store is.
type embeddedStore interface {
	WhileKeepingUp(ctx context.Context, do func(context.Context) error) error
}

// whileKeepingUp calls do, and on an embedded store ends it with an error when the replica falls
// behind. A remote store needs no such check, because it continues at another node.
func whileKeepingUp(ctx context.Context, store Store, do func(context.Context) error) error {
	switch store := guard.Unwrap(store).(type) {
	case *Session:
		return whileKeepingUp(ctx, store.Store, do)
	case embeddedStore:
		return store.WhileKeepingUp(ctx, do)
	}
	return do(ctx)
}
