package partitions

import (
	"cmp"
	"sync"
)

// Each calls do with each number below n, on at most the given number of goroutines. Numbers that are equal
// modulo that share a goroutine, which stops at its first error. Each returns one of those errors.
func Each(n, goroutines int, do func(i int) error) error {
	errs := make([]error, min(n, goroutines))
	var all sync.WaitGroup
	for g := range errs {
		all.Go(func() {
			for i := g; i < n && errs[g] == nil; i += len(errs) {
				errs[g] = do(i)
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}
