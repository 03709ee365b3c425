package txn

import (
	"container/list"
	"runtime"
	"sync"
	"sync/atomic"
)

// An Update has to find the attempt whose function has called it, whatever context it was passed. Go
// has no goroutine-local storage, and a goroutine's ID takes microseconds to get. So each running
// attempt has a small number, and calls its function through one stack frame for each bit of that
// number. A nested Update reads the number from its own stack.

// running has the attempts of Update whose function has not returned.
var running attemptTable

// attemptTable numbers attempts from 1. It reuses numbers to keep them short.
type attemptTable struct {
	// oldest is the ticket of the attempt that has been running longest, or 0.
	oldest atomic.Uint64

	mu sync.Mutex
	// attempts has each running *Tx, in the order of their tickets. byNumber has its elements.
	attempts list.List
	byNumber map[uint64]*list.Element
	free     []uint64
	// numbers and tickets count those that were issued.
	numbers, tickets uint64
}

// call calls fn so that enclosing finds tx.
func (t *attemptTable) call(tx *Tx, fn func(*Tx) error) error {
	number := t.add(tx)
	returned := false
	// After a panic the frames stay on the stack while the callers' deferred functions run, so their
	// number must never refer to another attempt.
	defer func() { t.remove(number, returned) }()
	err := pushBits(number, tx, fn)
	returned = true
	return err
}

func (t *attemptTable) add(tx *Tx) (number uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byNumber == nil {
		t.byNumber = map[uint64]*list.Element{}
	}
	if last := len(t.free) - 1; last >= 0 {
		number = t.free[last]
		t.free = t.free[:last]
	} else {
		t.numbers++
		number = t.numbers
	}
	t.tickets++
	tx.ticket = t.tickets
	t.byNumber[number] = t.attempts.PushBack(tx)
	t.oldest.CompareAndSwap(0, tx.ticket)
	return number
}

func (t *attemptTable) remove(number uint64, reuse bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.attempts.Remove(t.byNumber[number])
	delete(t.byNumber, number)
	var oldest uint64
	if first := t.attempts.Front(); first != nil {
		oldest = first.Value.(*Tx).ticket
	}
	t.oldest.Store(oldest)
	if reuse {
		t.free = append(t.free, number)
	}
}

// enclosing is current for a caller whose own attempt is inner. The function of inner has returned.
func (t *attemptTable) enclosing(inner *Tx) *Tx {
	// An enclosing function began before inner and still runs. Few others outlast a whole commit, so
	// most Updates never read their stack.
	if oldest := t.oldest.Load(); oldest == 0 || oldest > inner.ticket {
		return nil
	}
	return t.current()
}

// current returns the innermost attempt that is running on the caller's goroutine, or nil.
func (t *attemptTable) current() *Tx {
	if t.oldest.Load() == 0 {
		return nil
	}
	stack := make([]uintptr, 64)
	depth := runtime.Callers(0, stack)
	for depth == len(stack) {
		stack = make([]uintptr, 4*depth)
		depth = runtime.Callers(0, stack)
	}
	zero, one := bitAddresses()
	for i := 0; i < depth; i++ {
		if stack[i] != one { // The highest bit is innermost.
			continue
		}
		var number uint64
		for ; i < depth && (stack[i] == zero || stack[i] == one); i += 2 {
			number <<= 1
			if stack[i] == one {
				number |= 1
			}
		}
		t.mu.Lock()
		attempt := t.byNumber[number]
		t.mu.Unlock()
		if attempt != nil {
			return attempt.Value.(*Tx)
		}
	}
	return nil
}

// bitAddresses returns the return addresses in pushZero and pushOne.
var bitAddresses = sync.OnceValues(func() (zero, one uintptr) {
	var stack [4]uintptr // pushBits, pushOne, pushBits, pushZero
	_ = pushBits(0b10, nil, func(*Tx) error {
		runtime.Callers(2, stack[:])
		return nil
	})
	return stack[3], stack[1]
})

//go:noinline
func pushBits(bits uint64, tx *Tx, fn func(*Tx) error) error {
	switch {
	case bits == 0:
		return fn(tx)
	case bits&1 == 0:
		return pushZero(bits>>1, tx, fn)
	}
	return pushOne(bits>>1, tx, fn)
}

//go:noinline
func pushZero(rest uint64, tx *Tx, fn func(*Tx) error) error { return pushBits(rest, tx, fn) }

//go:noinline
func pushOne(rest uint64, tx *Tx, fn func(*Tx) error) error { return pushBits(rest, tx, fn) }
