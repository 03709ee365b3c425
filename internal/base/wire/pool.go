package wire

import (
	"math/bits"
	"sync"
)

// minPooledBits and maxPooledBits bound the capacities of pooled bodies, as powers of two.
const minPooledBits, maxPooledBits = 10, 23

// Pool reuses the memory of frame bodies. The zero value is ready to use. It is safe for concurrent
// use.
type Pool struct {
	bySize [maxPooledBits + 1]sync.Pool
}

// Get returns n bytes with arbitrary content. It allocates them if p is nil.
func (p *Pool) Get(n int) []byte {
	size := bits.Len(uint(n - 1))
	if p == nil || size < minPooledBits || size > maxPooledBits {
		return make([]byte, n)
	}
	if b, ok := p.bySize[size].Get().(*[]byte); ok {
		return (*b)[:n]
	}
	return make([]byte, n, 1<<size)
}

// Put recycles a body, such as one that Get or a Reader returned. The body must not be used afterwards.
func (p *Pool) Put(body []byte) {
	if size := bits.TrailingZeros(uint(cap(body))); cap(body) == 1<<size && size >= minPooledBits && size <= maxPooledBits {
		kept := body
		p.bySize[size].Put(&kept)
	}
}
