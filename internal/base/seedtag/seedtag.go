package seedtag

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
)

// tagsOf returns an ALPN protocol name for each seed (docs/internals/format/peer-protocol.md, "The secret").
func tagsOf(seeds []string) (tags []string) {
	for _, seed := range seeds {
		sum := sha256.Sum256([]byte(seed))
		tags = append(tags, fmt.Sprintf("ledgerkv-seed/%x", sum[:8]))
	}
	return tags
}

// contextKey crosses the public transport.Querier, which a user may implement, and secure.Identity.DialPeer.
type contextKey struct{}

// NewContext returns a context whose connections to peers name the seeds.
func NewContext(ctx context.Context, seeds []string) context.Context {
	return context.WithValue(ctx, contextKey{}, tagsOf(seeds))
}

// FromContext returns the ALPN protocols to offer, or nil.
func FromContext(ctx context.Context) []string {
	tags, _ := ctx.Value(contextKey{}).([]string)
	return tags
}

type taggedError struct {
	error
	offered []string
}

func (e *taggedError) Unwrap() error { return e.error }

// Wrap adds the ALPN protocols that a caller has offered to the error of its handshake.
func Wrap(err error, offered []string) error {
	if len(offered) == 0 {
		return err
	}
	return &taggedError{err, offered}
}

// Matches reports whether an error is that of a caller with one of the seeds.
func Matches(err error, seeds []string) bool {
	e, ok := errors.AsType[*taggedError](err)
	return ok && slices.ContainsFunc(tagsOf(seeds), func(tag string) bool { return slices.Contains(e.offered, tag) })
}
