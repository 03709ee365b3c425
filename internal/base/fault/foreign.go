package fault

import (
	"errors"
	"fmt"
	"log/slog"
	"reflect"
)

// Text returns the text of an error or a panic value from the user's code, even if its methods panic.
func Text(value any) (text string) {
	defer func() {
		if recover() != nil {
			text = unprintable(value)
		}
	}()
	if err, ok := value.(error); ok {
		return err.Error()
	}
	return fmt.Sprint(value)
}

func unprintable(value any) string {
	if v := reflect.ValueOf(value); v.Kind() == reflect.Pointer && v.IsNil() {
		return fmt.Sprintf("a nil pointer of type %T", value)
	}
	return fmt.Sprintf("a value of type %T, which panics when it is printed", value)
}

// LogValue returns err for a log line, or only its Text if a handler would panic while printing it.
func LogValue(err error) (value slog.Value) {
	defer func() {
		if recover() != nil {
			value = slog.StringValue(Text(err))
		}
	}()
	_ = fmt.Sprintf("%s %v %+v", err.Error(), err, err)
	return slog.AnyValue(err)
}

// Is is errors.Is for errors from the user's code. The search ends at a method or a comparison that panics.
func Is(err, target error) bool {
	defer func() { _ = recover() }()
	return !endless(err, 0) && errors.Is(err, target)
}

// maxWrapping is the depth from which an error is taken to wrap itself.
const maxWrapping = 10_000

// endless reports whether a search of err would never end, or overflow the stack.
func endless(err error, depth int) bool {
	if err == nil {
		return false
	}
	if depth > maxWrapping {
		return true
	}
	for _, inner := range unwrap(err) {
		if endless(inner, depth+1) {
			return true
		}
	}
	return false
}

func unwrap(err error) []error {
	defer func() { _ = recover() }()
	switch err := err.(type) {
	case interface{ Unwrap() error }:
		return []error{err.Unwrap()}
	case interface{ Unwrap() []error }:
		return err.Unwrap()
	}
	return nil
}

// Contain returns an error that prints and matches like err, which is from the user's code, but never panics. Code that
// survives a callback's panic needs it for the callback's error, whose methods it calls later. Contain(nil) is nil.
func Contain(err error) error {
	if err == nil {
		return nil
	}
	return &contained{err: err, text: Text(err)}
}

// contained has no Unwrap, since errors.Is would then call the methods of err itself.
type contained struct {
	err  error
	text string
}

// Error returns the text that the error had at first.
func (c *contained) Error() string { return c.text }

// Is searches the user's error.
func (c *contained) Is(target error) bool { return Is(c.err, target) }

// As searches the user's error.
func (c *contained) As(target any) bool {
	defer func() { _ = recover() }()
	return !endless(c.err, 0) && errors.As(c.err, target)
}

// LogValue implements slog.LogValuer.
func (c *contained) LogValue() slog.Value { return LogValue(c.err) }
