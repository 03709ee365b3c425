package rpc

import "sync"

// maxIdle bounds the goroutines that wait for a request.
const maxIdle = 1024

// workerPool serves each call on a goroutine. Idle goroutines are reused, since a new one has to
// grow its stack.
type workerPool struct {
	mu sync.Mutex
	// idle has the channel of each idle goroutine, the latest last. Nil ends the goroutine.
	idle []chan *Call
	// closed makes goroutines end instead of becoming idle.
	closed  bool
	working sync.WaitGroup
}

// serve starts to serve a call.
func (w *workerPool) serve(call *Call) {
	w.mu.Lock()
	if last := len(w.idle) - 1; last >= 0 {
		next := w.idle[last]
		w.idle = w.idle[:last]
		w.mu.Unlock()
		next <- call
		return
	}
	w.mu.Unlock()
	w.working.Go(func() {
		next := make(chan *Call, 1)
		for call := call; call != nil; call = <-next {
			call.serve()
			if !w.park(next) {
				return
			}
		}
	})
}

// park adds an idle goroutine. It returns false if the goroutine has to end.
func (w *workerPool) park(next chan *Call) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || len(w.idle) == maxIdle {
		return false
	}
	w.idle = append(w.idle, next)
	return true
}

// close ends all goroutines after their current calls and waits for them. It may be called again.
func (w *workerPool) close() {
	w.mu.Lock()
	for _, next := range w.idle {
		next <- nil
	}
	w.idle, w.closed = nil, true
	w.mu.Unlock()
	w.working.Wait()
}
