package fault

import "errors"

// ErrPermanent matches the errors of Permanent. Another error type can match it in its Is method.
var ErrPermanent = errors.New("a retry will fail, too")

// Permanent returns an error that a retry does not fix, such as a missing right.
func Permanent(text string) error { return &permanent{text} }

// IsPermanent reports whether a background loop should stop retrying after err: the store is
// closed, has failed, or refuses the caller.
func IsPermanent(err error) bool {
	return errors.Is(err, ErrPermanent) || errors.Is(err, New(Closed, ""))
}

type permanent struct{ text string }

// Error returns the text.
func (p *permanent) Error() string { return p.text }

// Is matches ErrPermanent.
func (p *permanent) Is(target error) bool { return target == ErrPermanent }
