package sim

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// accessModel models the access state from one committed entry of the store on. It is an independent
// implementation, against which the nodes' authorization is checked.
type accessModel struct {
	// entry is the entry that created this version, when the store was at revision.
	entry    raft.Index
	revision model.Revision
	// users maps users to their roles, roles maps roles to their rules, and tokens maps tokens to
	// their users.
	users  map[string][]string
	roles  map[string][]access.Rule
	tokens map[access.TokenHash]string
}

// edit is a change of the access state, with its effect on the model.
type edit struct {
	access.Change
	do func(*accessModel)
}

// next returns the access state after some changes.
func (r *accessModel) next(entry raft.Index, revision model.Revision, edits []edit) *accessModel {
	n := &accessModel{entry, revision, maps.Clone(r.users), maps.Clone(r.roles), maps.Clone(r.tokens)}
	if n.users == nil {
		n.users, n.roles, n.tokens = map[string][]string{}, map[string][]access.Rule{}, map[access.TokenHash]string{}
	}
	for _, e := range edits {
		e.do(n)
	}
	return n
}

func setUser(name string, roles ...string) edit {
	return edit{access.SetUser(access.User{Name: name, Roles: roles}), func(r *accessModel) { r.users[name] = roles }}
}

func removeUser(name string) edit {
	return edit{access.RemoveUser(name), func(r *accessModel) {
		delete(r.users, name)
		maps.DeleteFunc(r.tokens, func(_ access.TokenHash, whose string) bool { return whose == name })
	}}
}

func setRole(name string, rules ...access.Rule) edit {
	return edit{access.SetRole(access.Role{Name: name, Rules: rules}), func(r *accessModel) { r.roles[name] = rules }}
}

func removeRole(name string) edit {
	return edit{access.RemoveRole(name), func(r *accessModel) { delete(r.roles, name) }}
}

func setToken(hash access.TokenHash, user string) edit {
	return edit{access.SetToken(access.Token{Hash: hash, User: user}), func(r *accessModel) { r.tokens[hash] = user }}
}

func removeToken(hash access.TokenHash) edit {
	return edit{access.RemoveToken(hash), func(r *accessModel) { delete(r.tokens, hash) }}
}

// open reports whether authentication is disabled, because there are no users.
func (r *accessModel) open() bool { return len(r.users) == 0 }

// userRequest is what a client asks for.
type userRequest struct {
	who  rpc.Credentials
	verb rpc.Verb
	args rpc.Message
}

// String returns the verb and the caller.
func (d *userRequest) String() string {
	if d.who.Name == "" {
		return fmt.Sprintf("%v by token %s", d.verb, access.TokenHash(d.who.Token).ID())
	}
	return fmt.Sprintf("%v by %s", d.verb, d.who.Name)
}

// allows reports whether a request is allowed in a group.
func (r *accessModel) allows(d *userRequest, group string) bool {
	if r.open() {
		return true
	}
	name := d.who.Name
	if d.who.Token != (access.TokenHash{}) {
		name = r.tokens[d.who.Token]
	}
	roles, known := r.users[name]
	if !known {
		return false
	}
	var rules []access.Rule
	for _, role := range roles {
		if role == access.AdminRole {
			return true
		}
		rules = append(rules, r.roles[role]...)
	}
	rules = slices.DeleteFunc(rules, func(x access.Rule) bool { return x.Group != "" && x.Group != group })
	if slices.ContainsFunc(rules, func(x access.Rule) bool { return x.Rights&access.Admin != 0 }) {
		return true
	}
	return permits(rules, d)
}

// permits reports whether a group's rules allow a request.
func permits(rules []access.Rule, d *userRequest) bool {
	with := func(right access.Right) []access.Rule {
		return slices.DeleteFunc(slices.Clone(rules), func(x access.Rule) bool { return x.Rights&right == 0 })
	}
	reads, writes := with(access.Read), with(access.Write)
	switch a := d.args.(type) {
	case *rpc.PutArgs:
		return covers(writes, a.Key)
	case *rpc.GetArgs:
		return covers(reads, a.Key)
	case *rpc.SwapArgs:
		return covers(reads, a.Key) && covers(writes, a.Key)
	case *rpc.DeleteArgs:
		if a.Range != nil {
			return coversAll(writes, a.Range)
		}
		return covers(writes, a.Key)
	case *rpc.RangeArgs:
		return coversAll(reads, &a.RangeOptions)
	case *rpc.WatchArgs:
		return coversAll(reads, &model.RangeOptions{From: a.From, To: a.To})
	case *rpc.TxnArgs:
		return permitsTxn(reads, writes, &a.Txn)
	case *rpc.GrantArgs, *rpc.RenewArgs, *rpc.RevokeArgs:
		return len(with(access.Lease)) > 0
	case *rpc.AppendArgs:
		return len(writes) > 0
	case *rpc.LogGetArgs, *rpc.LogFollowArgs:
		return len(reads) > 0
	}
	return false // only administrators may
}

func permitsTxn(reads, writes []access.Rule, t *model.Txn) bool {
	for _, c := range t.Compares {
		if (c.Interval && !coversAll(reads, &model.RangeOptions{From: c.Key, To: c.To})) ||
			(!c.Interval && !covers(reads, c.Key)) {
			return false
		}
	}
	for _, op := range slices.Concat(t.Success, t.Failure) {
		may := false
		switch op.Kind {
		case model.OpPut, model.OpDelete:
			may = covers(writes, op.Key)
		case model.OpGet:
			may = covers(reads, op.Key)
		case model.OpDeleteRange:
			may = coversAll(writes, &op.Range)
		case model.OpRange:
			may = coversAll(reads, &op.Range)
		case model.OpTxn:
			may = permitsTxn(reads, writes, op.Txn)
		}
		if !may {
			return false
		}
	}
	return true
}

// covers reports whether one of the rules applies to a key.
func covers(rules []access.Rule, key []byte) bool {
	return slices.ContainsFunc(rules, func(x access.Rule) bool {
		return bytes.Compare(x.From, key) <= 0 && (len(x.To) == 0 || bytes.Compare(key, x.To) < 0)
	})
}

// coversAll reports whether the rules cover all keys of a range. It checks the first key, and each
// key at which a rule ends.
func coversAll(rules []access.Rule, opts *model.RangeOptions) bool {
	from, to := opts.Bounds()
	if !covers(rules, from) {
		return false
	}
	for _, x := range rules {
		inside := len(x.To) > 0 && bytes.Compare(from, x.To) < 0 && (to == nil || bytes.Compare(x.To, to) < 0)
		if inside && !covers(rules, x.To) {
			return false
		}
	}
	return true
}
