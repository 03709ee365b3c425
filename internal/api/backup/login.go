package backup

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

const (
	// LoginLifetime is how long the token of a Login is valid if it can't be removed.
	LoginLifetime = 24 * time.Hour
	// signOutTimeout limits that removal.
	signOutTimeout = 10 * time.Second
)

// Login is a temporary token, with which a restore or an import continues after it has enabled authentication.
type Login struct {
	user   string
	client session.Login
}

// NewLogin returns a new token for a user.
func NewLogin(user string) *Login {
	return &Login{user: user, client: session.Login{Token: rights.NewToken()}}
}

// Record returns the change that makes the token valid for LoginLifetime from now.
func (l *Login) Record() access.Change {
	now := time.Now()
	return access.SetToken(access.Token{
		Hash: access.HashToken(l.client.Token), User: l.user, Created: now, Expires: now.Add(LoginLifetime),
	})
}

// Begin returns the context for the changes that enable authentication. The client that makes them takes the token.
func (l *Login) Begin(ctx context.Context) context.Context { return session.WithLogin(ctx, &l.client) }

// End removes the token with the store's ChangeAccess, even if ctx is done. If that fails, the token expires.
func (l *Login) End(ctx context.Context, change func(context.Context, uint64, ...access.Change) (uint64, error)) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), signOutTimeout)
	defer cancel()
	_ = once.RetryUncertain(ctx, func() error {
		_, err := change(ctx, 0, access.RemoveToken(access.HashToken(l.client.Token)))
		return err
	})
	if l.client.End != nil {
		l.client.End()
	}
}
