package rights

import (
	"bytes"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Request is what a client asks for, as far as rights go.
type Request struct {
	Who  rpc.Credentials
	Verb rpc.Verb
	// Group is the one that it is about. Log: that is a log. Users: it is the store with the users.
	Group      string
	Log, Users bool
	// HandOn: the node forwards the request to the leader if it is none.
	HandOn bool
	// Args gives the verb's arguments.
	Args Args
}

// Args is a *rpc.Call.
type Args interface {
	// Decode fills args with the verb's arguments.
	Decode(args rpc.Message) error
}

// reads says whether the request changes nothing.
func (r *Request) reads() bool {
	if r.Verb != rpc.VerbTxn {
		return !r.Verb.Writes()
	}
	var args rpc.TxnArgs
	return r.Args.Decode(&args) == nil && args.Txn.ReadOnly()
}

// Need is a right that a request needs: for the keys in [from, to), without an upper bound if to is
// nil; for key alone; or, if there are none of them, for the group.
type Need struct {
	right    access.Right
	key      []byte
	interval bool
	from, to []byte
}

func (n *Need) allowed(user *access.Subject, group string) bool {
	switch {
	case n.right == 0: // any user
		return true
	case n.key != nil:
		return user.AllowsKey(n.right, group, n.key)
	case n.interval && !n.empty():
		return user.Allows(n.right, group, n.from, n.to)
	}
	return user.Has(n.right, group)
}

// empty says that no key is in the interval. Clients read such a one to learn the revision.
func (n *Need) empty() bool { return n.to != nil && bytes.Compare(n.from, n.to) >= 0 }

// describe says what the need is for, behind "may not".
func (n *Need) describe(group string) string {
	in := ""
	if group != "" {
		in = " in the group " + group
	}
	what := map[access.Right]string{access.Read: "read", access.Write: "write", access.Lease: "use leases", access.Members: "change members or hand over leadership", access.Admin: "administrate"}[n.right]
	switch {
	case n.key != nil:
		return fmt.Sprintf("%s %q%s", what, n.key, in)
	case n.interval && n.to == nil:
		return fmt.Sprintf("%s the keys from %q on%s", what, n.from, in)
	case n.interval && !n.empty():
		return fmt.Sprintf("%s the keys from %q to %q%s", what, n.from, n.to, in)
	}
	return what + in
}

// Touches says whether a need is about keys with a prefix.
func (n *Need) Touches(prefix []byte) bool {
	from, to := n.from, n.to
	switch {
	case n.key != nil:
		from, to = n.key, append(n.key[:len(n.key):len(n.key)], 0)
	case !n.interval:
		return false
	}
	end := model.PrefixEnd(prefix)
	return (to == nil || bytes.Compare(prefix, to) < 0) && (end == nil || bytes.Compare(from, end) < 0)
}

func onKey(right access.Right, key []byte) Need {
	return Need{right: right, key: append([]byte{}, key...)}
}

func onRange(right access.Right, from, to []byte) Need {
	return Need{right: right, interval: true, from: from, to: to}
}

// Needs says what a request needs. What is not listed needs the right Admin. It fails if the
// arguments can't be decoded.
func (r *Request) Needs() ([]Need, error) {
	switch r.Verb {
	case rpc.VerbStatus, rpc.VerbMembers:
		return []Need{{}}, nil
	case rpc.VerbPut:
		var args rpc.PutArgs
		err := r.Args.Decode(&args)
		return []Need{onKey(access.Write, args.Key)}, err
	case rpc.VerbGet:
		var args rpc.GetArgs
		err := r.Args.Decode(&args)
		return []Need{onKey(access.Read, args.Key)}, err
	case rpc.VerbSwap: // which gives the present value
		var args rpc.SwapArgs
		err := r.Args.Decode(&args)
		return []Need{onKey(access.Read, args.Key), onKey(access.Write, args.Key)}, err
	case rpc.VerbDelete:
		var args rpc.DeleteArgs
		err := r.Args.Decode(&args)
		if args.Range != nil {
			return []Need{onRangeOf(access.Write, args.Range)}, err
		}
		return []Need{onKey(access.Write, args.Key)}, err
	case rpc.VerbRange:
		var args rpc.RangeArgs
		err := r.Args.Decode(&args)
		return []Need{onRangeOf(access.Read, &args.RangeOptions)}, err
	case rpc.VerbWatch:
		var args rpc.WatchArgs
		err := r.Args.Decode(&args)
		return []Need{onRangeOf(access.Read, &model.RangeOptions{From: args.From, To: args.To})}, err
	case rpc.VerbTxn:
		var args rpc.TxnArgs
		err := r.Args.Decode(&args)
		return needsOfTxn(nil, &args.Txn), err
	case rpc.VerbGrant, rpc.VerbRenew, rpc.VerbRevoke, rpc.VerbLeases:
		return []Need{{right: access.Lease}}, nil
	case rpc.VerbAppend, rpc.VerbAppendBatch:
		return []Need{{right: access.Write}}, nil
	case rpc.VerbTransfer, rpc.VerbChange, rpc.VerbCheckChange:
		return []Need{{right: access.Members}}, nil
	case rpc.VerbLogGet, rpc.VerbLogFollow:
		if r.Log { // that of a store has all its secrets
			return []Need{{right: access.Read}}, nil
		}
	}
	return []Need{{right: access.Admin}}, nil
}

func onRangeOf(right access.Right, opts *model.RangeOptions) Need {
	from, to := opts.Bounds()
	return onRange(right, from, to)
}

// needsOfTxn adds what both branches of a transaction need: which one is taken may tell what its
// comparisons have found.
func needsOfTxn(needs []Need, t *model.Txn) []Need {
	for i := range t.Compares {
		if c := &t.Compares[i]; c.Interval {
			from, to := c.Bounds()
			needs = append(needs, onRange(access.Read, from, to))
		} else {
			needs = append(needs, onKey(access.Read, c.Key))
		}
	}
	for _, ops := range [...][]model.Op{t.Success, t.Failure} {
		for i := range ops {
			switch op := &ops[i]; op.Kind {
			case model.OpPut, model.OpDelete:
				needs = append(needs, onKey(access.Write, op.Key))
			case model.OpGet:
				needs = append(needs, onKey(access.Read, op.Key))
			case model.OpDeleteRange:
				needs = append(needs, onRangeOf(access.Write, &op.Range))
			case model.OpRange:
				needs = append(needs, onRangeOf(access.Read, &op.Range))
			case model.OpTxn:
				needs = needsOfTxn(needs, op.Txn)
			}
		}
	}
	return needs
}
