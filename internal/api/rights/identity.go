package rights

import (
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// Identify returns the user that a client's credentials belong to, or the reason why there is none.
func Identify(state *access.State, who rpc.Credentials, now time.Time) (*access.Subject, string) {
	if who.Login != nil {
		return identifyLogin(state, who.Login, now)
	}
	if who.Token != (access.TokenHash{}) {
		token, known := state.Token(who.Token)
		switch {
		case !known:
			return nil, "the token is not known here, or was revoked"
		case kvop.Expired(token, now):
			return nil, fmt.Sprintf("the token %s of the user %s has expired on %s",
				token.ID(), token.User, token.Expires.UTC().Format(time.DateTime))
		}
		return state.User(token.User), ""
	}
	if who.Name == "" {
		return nil, "this cluster has users: present a client certificate or a token"
	}
	if user := state.User(who.Name); user != nil {
		return user, ""
	}
	return nil, fmt.Sprintf("there is no user %q, which the certificate names", who.Name)
}
