package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// In some plans with leases or users (Plan.Owners), leases have owners with limits, and users have quotas and
// salted passwords. Every replica is checked for these laws, after restarts and snapshots too:
//
//   - a lease has the owner to whom it was granted;
//   - a grant is refused for a quota if and only if its owner has that many leases.

func (p *Plan) drawOwners(r *rand.Rand) { p.Owners = (p.Leases || p.Users) && r.IntN(2) == 0 }

// usesOwners decides whether a client's next entry is about owners. Leases with and without one exist together.
func (c *client) usesOwners() bool { return c.world.Plan.Owners && c.random.IntN(4) > 0 }

// ownedGrant is a grant that a client has sent.
type ownedGrant struct {
	lease model.LeaseID
	session.Owner
}

// grantEntry returns the entry that grants a lease to the client.
func (c *client) grantEntry(id model.LeaseID, ttl time.Duration) []byte {
	if !c.usesOwners() {
		return kvmachine.AppendGrant(nil, id, ttl)
	}
	w, owner := c.world, session.Owner{User: userName(c.number), MaxLeases: uint32(c.random.IntN(6))}
	body := kvmachine.AppendOwnedGrant(nil, id, ttl, owner)
	if w.ownedGrants == nil {
		w.ownedGrants, w.leaseOwners = map[string]ownedGrant{}, map[model.LeaseID]string{}
	}
	w.ownedGrants[commandOf(body)], w.leaseOwners[id] = ownedGrant{id, owner}, owner.User
	return body
}

// commandOf returns an entry without its envelope.
func commandOf(body []byte) string {
	if len(body) < 8 {
		return ""
	}
	return string(body[max(0, len(body)-int(binary.LittleEndian.Uint32(body[4:]))):])
}

// grantSpare grants a lease that the client never renews. It uses up the quota until it expires.
func (c *client) grantSpare() operation {
	c.owner.grants++
	id := model.LeaseID(c.number+1)<<32 | model.LeaseID(c.owner.grants)
	return c.leaseOperation(c.grantEntry(id, time.Second), false, func(node.Proposed) {}).
		asks(rpc.VerbGrant, &rpc.GrantArgs{})
}

// ownersEdit draws an access record of format 5.
func (c *client) ownersEdit(user string) edit {
	change := access.SetUserQuota(access.UserQuota{User: user, MaxLeases: uint32(1 + c.random.IntN(5))})
	switch c.random.IntN(4) {
	case 0:
		change = access.RemoveUserQuota(user)
	case 1:
		change = access.SetToken(access.Password(user, access.HashToken("password of "+user), [16]byte{1}))
	}
	return edit{change, func(*accessModel) {}}
}

// checkOwners checks a machine that has applied entries. before are the leases that it had.
func (w *World) checkOwners(
	m *recordedMachine, before []model.LeaseStatus, entries []statemachine.Entry, results []statemachine.Result,
) {
	violate := func(format string, args ...any) {
		w.violate(fmt.Errorf("owners: %s, up to entry %d: %s", m.host.id, m.Applied(), fmt.Sprintf(format, args...)))
	}
	// stayed are the leases that exist now, with the position of their last grant in entries.
	stayed := map[model.LeaseID]int{}
	for _, l := range m.Leases() {
		stayed[l.ID] = -1
		if l.Owner != w.leaseOwners[l.ID] {
			violate("lease %d has the owner %q, and was granted to %q", l.ID, l.Owner, w.leaseOwners[l.ID])
		}
	}
	for i := range entries {
		g := w.ownedGrants[commandOf(entries[i].Body)]
		if _, exists := stayed[g.lease]; exists && results[i].Data == nil {
			stayed[g.lease] = i
		}
	}
	seen := map[model.LeaseID]bool{} // the leases that have existed since the first entry
	for _, l := range before {
		seen[l.ID] = true
	}
	for i := range entries {
		e := &entries[i]
		g, owned := w.ownedGrants[commandOf(e.Body)]
		if !owned {
			continue
		}
		// Leases may have ended within the batch, so the owner's count at this entry is only bounded.
		var least, most uint32
		for id := range seen {
			if w.leaseOwners[id] == g.User {
				most++
				if granted, exists := stayed[id]; exists && granted < i {
					least++
				}
			}
		}
		refusal, _ := results[i].Data.(error)
		switch {
		case refusal == nil && g.MaxLeases > 0 && least >= g.MaxLeases:
			violate("entry %d grants %s a lease, who has %d and may have %d", e.Index, g.User, least, g.MaxLeases)
		case refusal == nil:
			seen[g.lease] = true
		case errors.Is(refusal, model.ErrQuota) && (g.MaxLeases == 0 || most < g.MaxLeases):
			violate("entry %d refuses %s a lease, who has at most %d and may have %d",
				e.Index, g.User, most, g.MaxLeases)
		case errors.Is(refusal, model.ErrQuota):
			w.coverage.add(leaseQuotaReached)
		}
	}
}
