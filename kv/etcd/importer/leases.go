package importer

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ownerless grants leases without an owner, as etcd's are, so that anyone who may write their keys can renew them.
type ownerless struct{ Store }

func (o ownerless) GrantID(ctx context.Context, id model.LeaseID, ttl time.Duration) error {
	grant := session.Grant{HasOwner: true, Revival: session.GrantOf(ctx).Revival}
	return o.Store.GrantID(session.WithGrant(ctx, grant), id, ttl)
}

// warnOfOwner warns if the store has given the leases an owner nevertheless.
func (w *writer) warnOfOwner(ctx context.Context) {
	ids := w.leases.IDs()
	if len(ids) == 0 {
		return
	}
	if lease, err := w.store.LeaseStatus(ctx, ids[0]); err == nil && lease.Owner != "" {
		w.warn(errors.New("the imported leases belong to the importing user, so clients that may write only some keys " +
			"can't renew them; import as an administrator, with all nodes upgraded"))
	}
}
