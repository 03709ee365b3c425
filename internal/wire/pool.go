package wire

import (
	"math/bits"
	"sync"
)

// minPooledBits and maxPooledBits bound the capacities of pooled bodies, as powers of two.
const minPooledBits, maxPooledBits = 10, 20

// Pool keeps the bodies of frames that are no longer needed, for later frames. The zero value is
// ready for use. Any goroutine.
type Pool struct {
	bySize [maxPooledBits + 1]sync.Pool
}

// get gives n bytes of any content; new ones if p is nil.
func (p *Pool) get(n int) []byte {
	size := bits.Len(uint(n - 1))
	if p == nil || size < minPooledBits || size > maxPooledBits {
		return make([]byte, n)
	}
	if b, ok := p.bySize[size].Get().(*[]byte); ok {
		return (*b)[:n]
	}
	return make([]byte, n, 1<<size)
}

// Put takes the body of a frame that a Reader gave. Nobody may use it afterwards.
func (p *Pool) Put(body []byte) {
	if size := bits.TrailingZeros(uint(cap(body))); cap(body) == 1<<size && size >= minPooledBits && size <= maxPooledBits {
		kept := body
		p.bySize[size].Put(&kept)
	}
}
