package sim

import (
	"fmt"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// In some plans (Plan.Users) the clients are users whose permissions change while they run. Now and
// then a client acts as the administrator, and changes users, roles, tokens and quotas. The first
// change creates the first users. The laws are in admission.go, and those of quotas in quotas.go.

// rolesCount is how many roles there are.
const rolesCount = 3

// drawUsers enables users in a quarter of the plans.
func (p *Plan) drawUsers(r *rand.Rand) { p.Users = !p.Rough && r.IntN(4) == 0 }

func userName(client int) string { return fmt.Sprintf("c%d", client) }

// tokenOf returns a client's token. Another user may have had it before.
func tokenOf(client int) access.TokenHash { return access.HashToken(userName(client)) }

// credentialsOf returns a client's credentials: a token for every second client, and a certificate
// name for the others.
func credentialsOf(client int) rpc.Credentials {
	if client%2 == 1 {
		return rpc.Credentials{Token: tokenOf(client)}
	}
	return rpc.Credentials{Name: userName(client)}
}

// administrator is a user who never loses the admin role.
var administrator = rpc.Credentials{Name: "root"}

// asUser adds the client's credentials to an operation, or sometimes replaces the operation with
// one of the administrator.
func (c *client) asUser(op operation) operation {
	if c.random.IntN(16) == 0 {
		return c.administer()
	}
	op.who = credentialsOf(c.number)
	if op.verb == 0 {
		op.verb, op.args = asked(op.request)
	}
	return op
}

// asked returns the verb and arguments that a client sends for a request.
func asked(r check.Request) (rpc.Verb, rpc.Message) {
	switch r := r.(type) {
	case check.Put:
		return rpc.VerbPut, &rpc.PutArgs{Key: r.Key}
	case check.Get:
		return rpc.VerbGet, &rpc.GetArgs{Key: r.Key}
	case check.Swap:
		return rpc.VerbSwap, &rpc.SwapArgs{Key: r.Key}
	case check.Delete:
		if r.Op.Kind == model.OpDeleteRange {
			return rpc.VerbDelete, &rpc.DeleteArgs{Range: &r.Op.Range}
		}
		return rpc.VerbDelete, &rpc.DeleteArgs{Key: r.Op.Key}
	case check.Range:
		return rpc.VerbRange, &rpc.RangeArgs{RangeOptions: r.Opts}
	case check.Txn:
		return rpc.VerbTxn, &rpc.TxnArgs{Txn: r.Txn}
	case check.Compact:
		return rpc.VerbCompact, &rpc.CompactArgs{}
	case check.Append:
		return rpc.VerbAppend, &rpc.AppendArgs{}
	case check.LogGet:
		return rpc.VerbLogGet, &rpc.LogGetArgs{}
	case check.Tail:
		return rpc.VerbLogFollow, &rpc.LogFollowArgs{}
	}
	panic(fmt.Sprintf("sim: no verb asks for %T", r))
}

// administer returns an operation that changes the access state. The history records it as a delete
// of a missing key.
func (c *client) administer() operation {
	w, number := c.world, uint64(len(c.world.accessModels)-1)
	edits := c.edits()
	if w.accessModels[number].open() {
		edits = c.firstEdits()
	}
	changes := make([]access.Change, len(edits))
	for i := range edits {
		changes[i] = edits[i].Change
	}
	seen := number * uint64(c.random.IntN(2)) // 0: any
	op := operation{request: nothing, body: kvmachine.AppendAccess(nil, seen, changes...), edits: edits,
		userRequest: userRequest{
			who: administrator, verb: rpc.VerbChangeAccess, args: &rpc.ChangeAccessArgs{Seen: seen},
		},
		answer: func(out node.Proposed) check.Result {
			w.coverage.add(rightsChanged)
			return check.Deleted{DeleteResult: model.DeleteResult{Revision: model.Revision(out.Result.Value)}}
		}}
	if c.random.IntN(8) == 0 { // as an ordinary user, who may lack the permission
		op.who = credentialsOf(c.number)
	}
	return op
}

// everything is a rule that allows all of the clients' operations except administration.
var everything = access.Rule{Rights: access.Read | access.Write | access.Lease}

// firstEdits create the first users, or restore their initial permissions.
func (c *client) firstEdits() []edit {
	edits := []edit{setUser(administrator.Name, access.AdminRole)}
	for i := range rolesCount {
		edits = append(edits, setRole(roleName(i), everything))
	}
	for i := range c.world.clients {
		edits = append(edits, setUser(userName(i), roleName(i%rolesCount)), setToken(tokenOf(i), userName(i)))
	}
	return edits
}

func roleName(i int) string { return fmt.Sprintf("r%d", i) }

// edits draws changes of the access state. Most of them grant or revoke permissions.
func (c *client) edits() []edit {
	r := c.random
	who := r.IntN(len(c.world.clients))
	name, role := userName(who), roleName(r.IntN(rolesCount))
	if c.usesOwners() && r.IntN(3) == 0 {
		return []edit{c.ownersEdit(name)}
	}
	switch n := r.IntN(16); {
	case n < 3:
		return c.firstEdits()
	case n < 5:
		return []edit{setRole(role, everything)}
	case n < 8:
		return []edit{setRole(role, c.rules()...)}
	case n < 9:
		return []edit{setUser(name, access.AdminRole)}
	case n < 10:
		return []edit{removeUser(name)}
	case n < 11:
		return []edit{removeUser(name), setUser(name, role)} // without its token
	case n < 12:
		return []edit{setUser(name, role), setToken(tokenOf(who), name)}
	case n < 13:
		return []edit{removeToken(tokenOf(who))}
	case n < 14:
		return []edit{removeRole(role)} // refused while a user has it
	}
	return []edit{c.quota()}
}

// rules draws the rules of a role.
func (c *client) rules() []access.Rule {
	r := c.random
	var rules []access.Rule
	for range r.IntN(4) {
		rule := access.Rule{Rights: access.Right(1 + r.IntN(7)), Group: [...]string{"", kvGroup, logGroup}[r.IntN(3)]}
		if r.IntN(2) == 0 {
			rule.From = fmt.Appendf(nil, "key-%d", r.IntN(5))
		}
		if r.IntN(2) == 0 {
			rule.To = fmt.Appendf(nil, "key-%d", 5+r.IntN(5))
		}
		if r.IntN(16) == 0 {
			rule.Rights = access.Admin
		}
		rules = append(rules, rule)
	}
	return rules
}
