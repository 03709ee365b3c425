package fs

import (
	"errors"
	"os"
)

// hiddenName replaces the name of a file in errors.
const hiddenName = "(name not shown, as it may be the secret itself)"

// secretFileError is a failure to read the file that a setting names.
type secretFileError struct {
	setting string
	cause   *os.PathError
}

func (e *secretFileError) Error() string { return e.setting + ": " + e.cause.Error() }

func (e *secretFileError) Unwrap() error { return e.cause }

// SecretFileError replaces an error from reading a file with a secret, a token or a key by one that names the setting
// for that file. People pass the content in place of the name, so the result has the name only if such a file exists.
// An error that wraps no *os.PathError is returned as it is.
func SecretFileError(setting string, err error) error {
	cause, ok := errors.AsType[*os.PathError](err)
	if !ok {
		return err
	}
	if _, err := os.Lstat(cause.Path); err != nil {
		cause = &os.PathError{Op: cause.Op, Path: hiddenName, Err: cause.Err}
	}
	return &secretFileError{setting, cause}
}

// RenameSetting replaces a SecretFileError for the setting from by one for the setting to, such as the flag that sets
// a library's option. Other errors are returned as they are.
func RenameSetting(err error, from, to string) error {
	if e, ok := errors.AsType[*secretFileError](err); ok && e.setting == from {
		return &secretFileError{to, e.cause}
	}
	return err
}
