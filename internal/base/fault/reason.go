package fault

import "strings"

// NotCommitted is what an Update says instead of "nothing was done", since its function may have done anything.
const NotCommitted = "the transaction was not committed"

// Reason returns err for use as the reason why an operation stopped after it did something, or may
// have. The text of most errors says that nothing was done, which is true of the last attempt or
// step alone, so Reason leaves that out. It works on the text because that may come from another
// node, of any release. errors.Is and errors.As see through the result. err must not be nil.
func Reason(err error) error { return reason{err} }

type reason struct{ err error }

// Error returns the text without the claim that nothing was done.
func (r reason) Error() string {
	text := r.err.Error()
	for _, claim := range []string{"nothing was done", "nothing was written", NotCommitted} {
		text = strings.NewReplacer("; "+claim+",", ";", "; "+claim, "", ", "+claim, "", claim+", ", "").Replace(text)
	}
	return text
}

// Unwrap returns the original error.
func (r reason) Unwrap() error { return r.err }
