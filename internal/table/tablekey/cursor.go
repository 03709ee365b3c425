package tablekey

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
)

// A position is the part of a row's or an entry's key from the last slash of its prefix on. A cursor is, in base64, the
// byte cursorFormat, a digest of its Scope and position, and the position.
const (
	cursorFormat = 1
	digestBytes  = 8
)

var errOtherScope = errors.New("it belongs to a query with another table, index, range or direction, or is damaged; " +
	"repeat the query that returned it, or begin without a cursor")

// Scope is the query to which a cursor belongs.
type Scope struct {
	// Index includes the version. It is empty for a query by key.
	Table, Index string
	// From and To bound the selected positions.
	From, To string
	Reverse  bool
}

// Cursor returns the cursor that continues after a position.
func (s Scope) Cursor(position []byte) string {
	return base64.RawURLEncoding.EncodeToString(append(s.header(position), position...))
}

func (s Scope) header(position []byte) []byte {
	text := make([]byte, 0, 4*UsualBytes)
	for _, part := range [...]string{s.Table, s.Index, s.From, s.To} {
		text = append(hex.AppendEncode(text, []byte(part)), ' ')
	}
	text = append(strconv.AppendBool(text, s.Reverse), ' ')
	digest := sha256.Sum256(hex.AppendEncode(text, position))
	return append([]byte{cursorFormat}, digest[:digestBytes]...)
}

// Position returns the position of a cursor, and fails if the cursor has another scope. Anyone can compute the digest,
// so the caller must still keep to its own bounds.
func (s Scope) Position(cursor string) (string, error) {
	position, err := base64.RawURLEncoding.DecodeString(cursor)
	var header []byte
	if len(position) > 1+digestBytes && position[0] == cursorFormat {
		header, position = position[:1+digestBytes], position[1+digestBytes:]
	}
	switch {
	case err != nil, len(position) > kvlimit.MaxKeyBytes, !bytes.HasPrefix(position, []byte("/")):
		return "", fmt.Errorf("expected the cursor of an earlier page, found %.40q", cursor)
	case header != nil && !bytes.Equal(header, s.header(position)):
		return "", errOtherScope
	}
	return string(position), nil
}
