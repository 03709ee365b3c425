package kv

import "sync"

// body is a pooled buffer for the entry of a put or a transaction.
type body struct{ bytes []byte }

// Buffers of up to maxSmallBody bytes have their own pool, so that many small writes never hold large buffers. Those
// above maxPooledBody are left to the garbage collector.
const maxSmallBody, maxPooledBody = 4 << 10, 1 << 20

var smallBodies, largeBodies sync.Pool

func poolOfBodies(size int) *sync.Pool {
	if size <= maxSmallBody {
		return &smallBodies
	}
	return &largeBodies
}

// newBody returns a buffer for an entry of about size bytes. It may have to grow.
func newBody(size int) *body {
	if b, ok := poolOfBodies(size).Get().(*body); ok {
		return b
	}
	return new(body)
}

// recycle returns b to its pool unless its proposal failed, as the node may still read it then.
func (b *body) recycle(proposalErr error) {
	if proposalErr == nil && cap(b.bytes) <= maxPooledBody {
		poolOfBodies(cap(b.bytes)).Put(b)
	}
}
