package observe

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// Effects are what an audited request has changed, or may have. They share no memory with it.
type Effects struct {
	// Changes are those of keys, streams and leases.
	Changes []Change
	// What describes an administrative change.
	What string
	// Revision is the store's after the last change.
	Revision model.Revision
	// done: something was changed. uncertain: something may have been.
	done, uncertain bool
}

// Change is one operation in a line of the audit log. Its keys are raw until the call ends.
type Change struct {
	Op      string        `json:"op"`
	Key     string        `json:"key,omitempty"`
	From    string        `json:"from,omitempty"`
	To      string        `json:"to,omitempty"`
	Stream  string        `json:"stream,omitempty"`
	Lease   model.LeaseID `json:"lease,omitempty,string"`
	Deleted *uint64       `json:"deleted,omitempty"`
}

// Note records the outcome of a write, and reports whether it changed something or may have. If so,
// the caller adds the changes. e may be nil.
func (e *Effects) Note(revision model.Revision, err error) bool {
	switch {
	case e == nil:
		return false
	case err == nil:
		e.done, e.Revision = true, max(e.Revision, revision)
	case errors.Is(err, node.ErrUncertain):
		e.uncertain = true
	default:
		return false
	}
	return true
}

// AddPut adds the put of a key.
func (e *Effects) AddPut(key []byte, lease model.LeaseID) {
	e.Changes = append(e.Changes, Change{Op: "put", Key: string(key), Lease: lease})
}

// AddTxn adds the writes of the branch that was taken, or of both if result is nil.
func (e *Effects) AddTxn(txn *model.Txn, result *model.TxnResult) {
	if result == nil {
		for _, ops := range [...][]model.Op{txn.Success, txn.Failure} {
			for i := range ops {
				e.AddOp(&ops[i], nil)
			}
		}
		return
	}
	ops := kvop.Branch(txn, result.Succeeded)
	for i := range min(len(ops), len(result.Results)) {
		e.AddOp(&ops[i], &result.Results[i])
	}
}

// AddOp adds an operation if it writes. result is nil if it is not known.
func (e *Effects) AddOp(op *model.Op, result *model.OpResult) {
	var c Change
	switch op.Kind {
	case model.OpPut:
		c = Change{Op: "put", Key: string(op.Key), Lease: op.Lease}
	case model.OpAdd:
		c = Change{Op: "add", Key: string(op.Key)}
	case model.OpDelete:
		c = Change{Op: "delete", Key: string(op.Key)}
	case model.OpDeleteRange:
		from, to := op.Range.Bounds()
		c = Change{Op: "delete_range", From: string(from), To: string(to)}
	case model.OpAppend:
		c = Change{Op: "append", Stream: strings.Clone(op.Stream)}
	case model.OpSetRetention:
		c = Change{Op: "set_retention", Stream: strings.Clone(op.Stream)}
	case model.OpDeleteStream:
		c = Change{Op: "delete_stream", Stream: strings.Clone(op.Stream)}
	case model.OpTrimStream:
		c = Change{Op: "trim_stream", Stream: strings.Clone(op.Stream)}
	case model.OpSetDefaultRetention:
		c = Change{Op: "set_default_retention"}
	case model.OpTxn:
		var inner *model.TxnResult
		if result != nil {
			inner = result.Txn
		}
		e.AddTxn(op.Txn, inner)
		return
	default:
		return
	}
	if result != nil && (op.Kind == model.OpDelete || op.Kind == model.OpDeleteRange) {
		c.Deleted = new(result.Deleted)
	}
	e.Changes = append(e.Changes, c)
}

// DescribeAccess returns changes of users, roles, tokens and quotas without their secrets. The
// removal of a token names only a hash, so it takes the state before the change to tell whether that
// is a password's.
func DescribeAccess(state *access.State, changes []access.Change) string {
	texts := make([]string, len(changes))
	for i, c := range changes {
		if c.Kind != kvop.AccessToken || c.Record != nil || len(c.Name) != len(access.TokenHash{}) {
			texts[i] = c.String()
		} else if token, found := state.Token(access.TokenHash([]byte(c.Name))); found {
			texts[i] = fmt.Sprintf("remove token %q", token.ID())
		} else {
			texts[i] = "remove an unknown token"
		}
	}
	return strings.Join(texts, "; ")
}

// showKeys replaces the keys and names of e by their text for the audit log.
func (o *Observer) showKeys(e *Effects) {
	limit := math.MaxInt
	if !e.done && !e.uncertain {
		limit = maxShort // Any client can cause a denial.
	}
	for i := range e.Changes {
		c := &e.Changes[i]
		c.Key = o.show(c.Key, limit)
		c.From = o.show(c.From, limit)
		c.To = o.show(c.To, limit)
		c.Stream = escape(c.Stream, limit)
	}
}

// show returns a key as the logs show it.
func (o *Observer) show(key string, limit int) string {
	if !o.FullKeys() {
		key = logging.ShortKey(key)
	}
	return escape(key, limit)
}

// escape returns up to limit bytes of a key as text that is safe to print, and from which they can be recovered.
// Backslashes, invalid UTF-8 and characters that are not printable are escaped as in Go.
func escape(key string, limit int) string {
	if len(key) > limit {
		key = key[:limit] + "..."
	}
	return printable(strings.ReplaceAll(key, `\`, `\\`))
}

// maxShort bounds, in bytes, a name that was not validated or is only a hint.
const maxShort = 256

func truncate(name string) string { return name[:min(len(name), maxShort)] }

// printable escapes invalid UTF-8 and the characters that are not printable.
func printable(text string) string {
	var out strings.Builder
	out.Grow(len(text))
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		if r == utf8.RuneError || !strconv.IsPrint(r) {
			quoted := strconv.QuoteToASCII(text[:size])
			out.WriteString(quoted[1 : len(quoted)-1])
		} else {
			out.WriteString(text[:size])
		}
		text = text[size:]
	}
	return out.String()
}
