package txscope

import (
	"container/list"
	"runtime"
	"sync"
	"sync/atomic"
)

// This file serves two guards that released programs rely on: against a nested Update, and against a consumer's
// handler that waits for its own batch forever. It also tells a table's write whether another one has called it.
// Nothing else may depend on the calling goroutine.
//
// The guard has to find the attempt whose function has called an Update, whatever context that was passed. Go has no
// goroutine-local storage, and getting a goroutine's ID would cost every Update microseconds. So each running
// attempt has a small number, and calls its function through one stack frame for each bit of that
// number. A nested Update reads the number from its own stack. Attempts have odd numbers, and writes even ones.

// running has the attempts of Update whose function has not returned.
var running attemptTable

// Call calls the function of an attempt of Update, so that calls on its goroutine can find the attempt.
func (a *Attempt) Call(fn func() error) error { return running.call(a, fn) }

// Enclosing returns the innermost attempt on the caller's goroutine, or nil. REQUIRES: a.Call has returned.
func (a *Attempt) Enclosing() *Attempt { return running.enclosing(a) }

// IsCaller reports whether a is running on the caller's goroutine, even around a nested Update.
func (a *Attempt) IsCaller() bool {
	return running.innermost(func(other *Attempt) bool { return other == a }) != nil
}

// writeNumbers has the *uint64 that no write is using. Reuse keeps them short.
var (
	writeNumbers    = sync.Pool{New: func() any { return new(lastWriteNumber.Add(2)) }}
	lastWriteNumber atomic.Uint64
)

// Write calls fn as a write to a table; see Buffer.BeginWrite.
func (a *Attempt) Write(table string, fn func() error) error {
	if err := a.Buffer.BeginWrite(table); err != nil {
		return err
	}
	number := writeNumbers.Get().(*uint64)
	a.Buffer.NumberWrite(table, *number)
	err := func() error {
		defer a.Buffer.EndWrite(table)
		return pushBits(*number, fn)
	}()
	writeNumbers.Put(number) // A panic skips this, because it leaves the number on the stack.
	return err
}

// attemptTable numbers attempts from 1. It reuses numbers to keep them short.
type attemptTable struct {
	// oldest is the ticket of the attempt that has been running longest, or 0.
	oldest atomic.Uint64

	mu sync.Mutex
	// attempts has each running *Attempt, in the order of their tickets. byNumber has its elements.
	attempts list.List
	byNumber map[uint64]*list.Element
	free     []uint64
	// numbers and tickets count those that were issued.
	numbers, tickets uint64
}

// call calls fn so that innermost finds the attempt.
func (t *attemptTable) call(a *Attempt, fn func() error) error {
	number := t.add(a)
	returned := false
	// After a panic the frames stay on the stack while the callers' deferred functions run, so their
	// number must never refer to another attempt.
	defer func() { t.remove(number, returned) }()
	err := pushBits(number, fn)
	returned = true
	return err
}

func (t *attemptTable) add(a *Attempt) (number uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byNumber == nil {
		t.byNumber = map[uint64]*list.Element{}
	}
	if last := len(t.free) - 1; last >= 0 {
		number = t.free[last]
		t.free = t.free[:last]
	} else {
		number = 2*t.numbers + 1
		t.numbers++
	}
	t.tickets++
	a.ticket = t.tickets
	t.byNumber[number] = t.attempts.PushBack(a)
	t.oldest.CompareAndSwap(0, a.ticket)
	return number
}

func (t *attemptTable) remove(number uint64, reuse bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.attempts.Remove(t.byNumber[number])
	delete(t.byNumber, number)
	var oldest uint64
	if first := t.attempts.Front(); first != nil {
		oldest = first.Value.(*Attempt).ticket
	}
	t.oldest.Store(oldest)
	if reuse {
		t.free = append(t.free, number)
	}
}

// enclosing is innermost for a caller whose own attempt is inner. The function of inner has returned.
func (t *attemptTable) enclosing(inner *Attempt) *Attempt {
	// An enclosing function began before inner and still runs. Few others outlast a whole commit, so
	// most Updates never read their stack.
	if oldest := t.oldest.Load(); oldest == 0 || oldest > inner.ticket {
		return nil
	}
	return t.innermost(func(*Attempt) bool { return true })
}

// innermost returns the innermost matching attempt that is running on the caller's goroutine, or nil.
func (t *attemptTable) innermost(matches func(*Attempt) bool) *Attempt {
	if t.oldest.Load() == 0 {
		return nil
	}
	for _, number := range Callers() {
		t.mu.Lock()
		attempt := t.byNumber[number]
		t.mu.Unlock()
		if attempt != nil && matches(attempt.Value.(*Attempt)) {
			return attempt.Value.(*Attempt)
		}
	}
	return nil
}

// Callers returns the numbers of the attempts and writes on the caller's stack, innermost first.
func Callers() (numbers []uint64) {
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
		numbers = append(numbers, number)
	}
	return numbers
}

// bitAddresses returns the return addresses in pushZero and pushOne.
var bitAddresses = sync.OnceValues(func() (zero, one uintptr) {
	var stack [4]uintptr // pushBits, pushOne, pushBits, pushZero
	_ = pushBits(0b10, func() error {
		runtime.Callers(2, stack[:])
		return nil
	})
	return stack[3], stack[1]
})

//go:noinline
func pushBits(bits uint64, fn func() error) error {
	switch {
	case bits == 0:
		return fn()
	case bits&1 == 0:
		return pushZero(bits>>1, fn)
	}
	return pushOne(bits>>1, fn)
}

//go:noinline
func pushZero(rest uint64, fn func() error) error { return pushBits(rest, fn) }

//go:noinline
func pushOne(rest uint64, fn func() error) error { return pushBits(rest, fn) }
