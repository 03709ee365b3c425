package logging

import (
	"fmt"
	"strings"
)

// ShortKey returns a key up to the first '/' or ':' after its first byte, with "..." in place of the rest. So it shows
// nothing of a key without a separator, which may be a session token.
func ShortKey[T ~string | ~[]byte](key T) string {
	text := string(key)
	if text == "" {
		return ""
	}
	i := strings.IndexAny(text[1:], "/:")
	switch {
	case i < 0:
		return "..."
	case i+2 == len(text):
		return text
	}
	return text[:i+2] + "..."
}

// Redact is the body of a Format method of a struct with secrets. value points to a copy of the struct, as a type
// without that method. Redact overwrites the secrets, which point into the copy, and prints it.
func Redact[T any](f fmt.State, value *T, secrets ...*string) {
	for _, secret := range secrets {
		if *secret != "" {
			*secret = "[hidden]"
		}
	}
	// With any other verb, fmt would complain about nested pointers, and print what they point to.
	fmt.Fprintf(f, fmt.FormatString(f, 'v'), *value)
}
