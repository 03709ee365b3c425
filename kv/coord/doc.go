// Package coord provides leader election, locks, sessions and sequentially numbered keys. You can
// use it with an embedded store (*kv.Store), a remote store (*client.Client) or a [Session].
//
// [WhileLeader] runs a function in one instance of your program at a time:
//
//	go coord.WhileLeader(ctx, store, "scheduler", func(ctx context.Context, token coord.Token) {
//		// Work until ctx is canceled.
//	})
//
// A lock needs a session. A session keeps a lease alive, and resends a write until it learns the
// outcome. While the session lasts, the store applies each such write only once:
//
//	session, err := coord.NewSession(ctx, store, coord.SessionOptions{TTL: 10 * time.Second})
//	lock := coord.NewMutex(session, "jobs/billing")
//	token, err := lock.Lock(ctx)
//
// A process may be paused while its lock or leadership expires, and then continue as if it were
// still the holder. To guard against this, each holder gets a fencing [Token], a number that is
// higher for each new holder. Pass the token to the resource that you are protecting. The resource
// must refuse tokens lower than the highest it has seen. If that resource is the store itself, make
// each writing transaction conditional on the comparison that [Fence] or [Mutex.Held] returns.
package coord
