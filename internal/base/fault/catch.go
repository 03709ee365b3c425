package fault

import (
	"errors"
	"fmt"
	"runtime/debug"
)

var errExited = errors.New("a function of the program has called runtime.Goexit")

// Catch calls f and sets *err to its result. It is for a goroutine of ours that runs the user's code, where no caller
// could recover a panic. A panic becomes an error with the stack. So does runtime.Goexit, but that still ends the
// goroutine, so only a deferred function can pass *err on.
func Catch(err *error, f func() error) {
	result := errExited
	defer func() {
		if value := recover(); value != nil {
			result = panicError(value)
		}
		*err = result
	}()
	result = f()
}

func panicError(value any) error { return fmt.Errorf("panic: %s\n%s", Text(value), debug.Stack()) }

// Call is Catch for a caller that has to continue after runtime.Goexit. It runs f on another goroutine, and waits.
func Call(f func() error) (err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		Catch(&err, f)
	}()
	<-done
	return err
}
