package memlimit

import "context"

// heapKey crosses the public Store.WhileOpen, whose callback gets only a context.
type heapKey struct{}

// WithHeap returns a context that carries a host's limit, as a function that returns its current Limits.Heap.
func WithHeap(ctx context.Context, heap func() int64) context.Context {
	return context.WithValue(ctx, heapKey{}, heap)
}

// HeapOf returns the function that WithHeap has stored. Without one, the function returns the heap that the process's
// limits allowed when HeapOf was called.
func HeapOf(ctx context.Context) func() int64 {
	if heap, ok := ctx.Value(heapKey{}).(func() int64); ok {
		return heap
	}
	heap := Find(0).Heap()
	return func() int64 { return heap }
}
