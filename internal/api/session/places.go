package session

import (
	"context"
	"time"
)

// MaxPlaces is how many places of one lease are reported and remembered.
const MaxPlaces = 128

// Place is a session's place in the queue of a lock or election.
type Place struct {
	// Token is the create revision of its key.
	Token uint64
	// Requested is how long ago it joined the queue, and Acquired how long ago it became the first, if
	// it is Held.
	Requested, Acquired time.Duration
	Held                bool
}

type placesKey struct{}

// WithPlaces returns a context for the renewal of one lease, which tells the node of its places.
func WithPlaces(ctx context.Context, places []Place) context.Context {
	if len(places) == 0 {
		return ctx
	}
	return context.WithValue(ctx, placesKey{}, places)
}

// PlacesOf returns what WithPlaces has set, or nil.
func PlacesOf(ctx context.Context) []Place {
	places, _ := ctx.Value(placesKey{}).([]Place)
	return places
}
