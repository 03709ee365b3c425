package txscope

// An attempt has two handles of type *txn.Tx. The program's function gets the shared one, which it may pass to other
// goroutines. Each call on it takes the attempt's lock, and continues on the inner handle, whose calls take none. So
// a table's operation is atomic, although it consists of several calls.

// handles is the part of an attempt that lets goroutines share it.
type handles struct {
	shared, inner any
	lock          Guard
}

// Share sets the attempt's handles.
func (a *Attempt) Share(shared, inner any) { a.handles = handles{shared, inner, make(Guard, 1)} }

// Guard is the lock of an attempt, or nil for a call that needs none. It is held during requests, so it is a channel:
// waiting for a sync.Mutex would stop the clock of testing/synctest.
type Guard chan struct{}

// Lock returns the inner handle of a *txn.Tx, which the caller may use until it unlocks the Guard.
func Lock[T interface{ scopeAttempt() *Attempt }](tx T) (T, Guard) {
	h := &tx.scopeAttempt().handles
	if any(tx) != h.shared {
		return tx, nil
	}
	h.lock.lock()
	return h.inner.(T), h.lock
}

func (g Guard) lock() {
	if g != nil {
		g <- struct{}{}
	}
}

// Unlock releases the lock.
func (g Guard) Unlock() {
	if g != nil {
		<-g
	}
}

// Yield releases the lock while it calls the body of a program's loop, which may use the shared handle.
func (g Guard) Yield(body func() bool) bool {
	g.Unlock()
	defer g.lock()
	return body()
}
