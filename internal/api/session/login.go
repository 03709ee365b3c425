package session

import "context"

// Login is a temporary token for a client that enables authentication and has more to write. The client sends it
// even without TLS, because the alternative is to leave the store open to everyone.
type Login struct {
	Token string
	// End is set by the client that has taken the token. It returns that client to its own credentials.
	End func()
}

type loginKey struct{}

// WithLogin returns a context for ChangeAccess. From that call until l.End, the client logs in with l.Token.
func WithLogin(ctx context.Context, l *Login) context.Context {
	return context.WithValue(ctx, loginKey{}, l)
}

// LoginOf returns what WithLogin has set, or nil.
func LoginOf(ctx context.Context) *Login {
	l, _ := ctx.Value(loginKey{}).(*Login)
	return l
}
