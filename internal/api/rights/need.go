package rights

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Need is one thing that a request needs: a right on a key, on a range of keys or on the group, or
// the use of a lease. It shares its slices with the request.
type Need struct {
	// Right is 0 if any user will do.
	Right access.Right
	// Lease is a lease that the request uses, or 0. Check ignores it; see Lease.
	Lease model.LeaseID
	// Bytes is the size of the key and value of a put, or of the stream name and message of an append.
	Bytes int

	scope scope
	// stream: from and to are names of streams, which have the rights of the keys of the same name.
	stream bool
	// from is the key, or the start of the range [from, to). A nil to means no upper bound.
	from, to []byte
}

type scope uint8

const (
	wholeGroup scope = iota
	oneKey
	keyRange
)

// OnKey returns the need for a right on a key.
func OnKey(right access.Right, key []byte) Need { return Need{Right: right, scope: oneKey, from: key} }

// OnRange returns the need for a right on the keys in [from, to), without an upper bound if to is
// nil. An empty range needs the right on any key, because clients read one to learn the revision.
func OnRange(right access.Right, from, to []byte) Need {
	if to != nil && bytes.Compare(from, to) >= 0 {
		return Need{Right: right}
	}
	// Every consumer must see that its store is paused, and its role may cover only its own keys.
	onlyPause := string(from) == consumerkeys.StorePausedKey && string(to) == consumerkeys.AfterStorePausedKey
	if onlyPause && right == access.Read {
		return Need{Right: right}
	}
	return Need{Right: right, scope: keyRange, from: from, to: to}
}

// OnStream returns the need for a right on a stream.
func OnStream(right access.Right, name string) Need {
	return Need{Right: right, scope: oneKey, stream: true, from: []byte(name)}
}

// OnStreams returns the need for a right on all streams whose names begin with prefix.
func OnStreams(right access.Right, prefix string) Need {
	from := []byte(prefix)
	return Need{Right: right, scope: keyRange, stream: true, from: from, to: model.PrefixEnd(from)}
}

// ToPut returns the need of a put, which attaches the key to a lease unless that is 0.
func ToPut(key, value []byte, lease model.LeaseID) Need {
	return Need{Right: access.Write, Lease: lease, Bytes: len(key) + len(value), scope: oneKey, from: key}
}

// Check returns the client's user, or nil. It fails unless that user satisfies all needs in a
// group. REQUIRES: authentication is enabled in state.
func Check(state *access.State, who rpc.Credentials, group string, needs []Need) (*access.Subject, *rpc.Error) {
	user, problem := Identify(state, who, time.Now())
	if problem != "" {
		return nil, Denied("%s", problem)
	}
	for i := range needs {
		if n := &needs[i]; !n.allowed(user, group) {
			return user, Denied("the user %s may not %s", user.Name, n.describe(group))
		}
	}
	return user, nil
}

// Denied returns the error for a request that is not allowed.
func Denied(format string, args ...any) *rpc.Error {
	return &rpc.Error{Code: rpc.CodeDenied, Message: fmt.Sprintf(format, args...)}
}

func (n *Need) allowed(user *access.Subject, group string) bool {
	switch {
	case n.Right == 0:
		return true
	case n.scope == oneKey:
		return user.AllowsKey(n.Right, group, n.from)
	case n.scope == keyRange:
		return user.Allows(n.Right, group, n.from, n.to)
	}
	return user.Has(n.Right, group)
}

var actions = map[access.Right]string{
	access.Read: "read", access.Write: "write", access.Lease: "use leases",
	access.Members: "change members or hand over leadership", access.Admin: "administrate",
}

// describe completes the sentence "the user may not". It shortens keys, which may not be validated
// yet. RedactKeys relies on their form.
func (n *Need) describe(group string) string {
	text := actions[n.Right]
	switch {
	case n.stream && n.scope == oneKey:
		text += fmt.Sprintf(" the stream %.256q", n.from)
	case n.stream:
		text += fmt.Sprintf(" all streams with the prefix %.256q", n.from)
	case n.scope == oneKey:
		text += fmt.Sprintf(" %.256q", n.from)
	case n.scope == keyRange && n.to == nil:
		text += fmt.Sprintf(" the keys from %.256q on", n.from)
	case n.scope == keyRange:
		text += fmt.Sprintf(" the keys from %.256q to %.256q", n.from, n.to)
	}
	if group != "" {
		text += " in the group " + group
	}
	return text
}

// RedactKeys returns the message of a denial of needs with only the prefixes of its keys.
func RedactKeys(message string, needs []Need) string {
	for i := range needs {
		for _, key := range [...][]byte{needs[i].from, needs[i].to} {
			if !needs[i].stream && len(key) > 0 {
				short := logging.ShortKey(key)
				message = strings.ReplaceAll(message, fmt.Sprintf("%.256q", key), fmt.Sprintf("%.256q", short))
			}
		}
	}
	return message
}

// Written returns the bytes that a write names: its key and value, or the bounds of its range.
func (n *Need) Written() int { return max(n.Bytes, len(n.from)+len(n.to)) }

// Touches reports whether the need covers any key with a prefix.
func (n *Need) Touches(prefix []byte) bool {
	if n.scope != keyRange {
		return n.scope == oneKey && bytes.HasPrefix(n.from, prefix)
	}
	end := model.PrefixEnd(prefix)
	return (n.to == nil || bytes.Compare(prefix, n.to) < 0) && (end == nil || bytes.Compare(n.from, end) < 0)
}
