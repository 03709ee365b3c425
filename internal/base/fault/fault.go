package fault

import "errors"

// ErrNotApplying is wrapped by the error of a replica that has stalled, as opposed to one that is slow.
var ErrNotApplying = errors.New("it has applied nothing")

// Kind is what an error means to the caller.
type Kind uint8

// The kinds that more than one package reports.
const (
	Uncertain Kind = iota + 1 // a write may have been executed, or may still be
	Closed                    // the store or client is closed
	DiskFull                  // nothing was written, for lack of space or another resource
)

// New returns an error of a kind, with the given message.
func New(kind Kind, text string) error { return &fault{kind, text} }

type fault struct {
	kind Kind
	text string
}

// Error returns the text.
func (f *fault) Error() string { return f.text }

// Is reports whether target is of the same kind.
func (f *fault) Is(target error) bool {
	other, ok := target.(*fault)
	return ok && other.kind == f.kind
}
