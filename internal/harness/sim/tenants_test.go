package sim

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

var tenantSeeds = flag.Uint64("tenant-seeds", tier.Pick[uint64](1, 2),
	"how many seeds TestTenantsStayApartUnderFaults runs")

// tenantLeases is the number of lease IDs. There are few, so that they often change owners.
const tenantLeases = 4

// tenants may each write the keys that start with their name.
var tenants = []string{"alice", "bob", "carol"}

// leaseUse is a way in which a tenant's entry uses a lease.
type leaseUse string

const (
	attaches leaseUse = "attaches a key to"
	renews   leaseUse = "renews"
	revokes  leaseUse = "revokes"
	writesIn leaseUse = "writes in the session of"
)

// tenantRequest is what a tenant's entry does. keys has the key to attach, or the keys that the lease
// had when its revocation was allowed.
type tenantRequest struct {
	user  string
	use   leaseUse
	lease model.LeaseID
	keys  [][]byte
}

// tenantRun has tenants compete for leases. Any replica allows a request, however far it is behind,
// and the entry is proposed later, so only the check at apply time keeps the tenants apart.
type tenantRun struct {
	*referenceRun
	// requests has the tenants' entries by body.
	requests map[string]tenantRequest
	sequence uint64
}

// leasesOf returns a machine's leases by ID. A missing one has the ID 0.
func leasesOf(m *kvmachine.Machine) (all [tenantLeases + 1]model.LeaseStatus) {
	for _, l := range m.Leases() {
		all[l.ID], _ = m.LeaseStatus(l.ID)
	}
	return all
}

func hasKey(l model.LeaseStatus, key []byte) bool {
	return slices.ContainsFunc(l.Keys, func(k []byte) bool { return bytes.Equal(k, key) })
}

func ownedByOther(l model.LeaseStatus, user string) bool { return l.Owner != "" && l.Owner != user }

// check applies an entry to the reference. A tenant's entry must leave other users' keys and leases
// alone, and must be refused if and only if what allowed it no longer holds.
func (r *tenantRun) check(e statemachine.Entry) error {
	before := leasesOf(r.reference)
	result, err := r.applyToReference(e)
	q, found := r.requests[string(e.Body)]
	if !found || err != nil {
		return err
	}
	for id, now := range leasesOf(r.reference) {
		if harm := harmDone(q.user, before[id], now); harm != "" {
			return fmt.Errorf("%s %s lease %d, and so %s", q.user, q.use, q.lease, harm)
		}
	}
	lease, outcome := before[q.lease], "its own"
	switch {
	case q.use == attaches && hasKey(lease, q.keys[0]):
	case ownedByOther(lease, q.user):
		outcome = "another's"
	case q.use == revokes && lease.ID != 0 && !slices.EqualFunc(lease.Keys, q.keys, bytes.Equal):
		outcome = "a changed"
	}
	refusal, _ := result.Data.(error)
	if errors.Is(refusal, model.ErrAccessChanged) != (outcome != "its own") {
		return fmt.Errorf("%s %s %s lease %d, with the error %v", q.user, q.use, outcome, q.lease, refusal)
	}
	if lease.ID != 0 {
		r.reached[fmt.Sprintf("%s %s lease", q.use, outcome)] = true
	}
	return nil
}

// harmDone describes what a user's entry has done to other users by changing a lease, if anything.
func harmDone(user string, was, now model.LeaseStatus) string {
	for _, key := range was.Keys {
		if !bytes.HasPrefix(key, []byte(user)) && !hasKey(now, key) {
			return fmt.Sprintf("deletes the key %s", key)
		}
	}
	switch {
	case !ownedByOther(was, user):
	case now.ID == 0:
		return "ends a lease of " + was.Owner
	case now.Left != was.Left:
		return "prolongs a lease of " + was.Owner
	case slices.ContainsFunc(now.Keys, func(key []byte) bool { return !hasKey(was, key) }):
		return "keeps " + was.Owner + " from revoking it"
	}
	return ""
}

// draw returns a random entry, or nil if a replica with the machine m denies it.
func (r *tenantRun) draw(m *kvmachine.Machine) []byte {
	user, id := tenants[r.random.IntN(len(tenants))], model.LeaseID(1+r.random.IntN(tenantLeases))
	key, ttl := fmt.Appendf(nil, "%s/%d", user, r.random.IntN(2)), time.Duration(1+r.random.IntN(2))*time.Second
	put := model.PutWith(key, make([]byte, 2<<10), model.PutOptions{Lease: id}) // large, so that logs are trimmed
	q, w := tenantRequest{user, attaches, id, [][]byte{key}}, session.Write{Tenant: session.Tenant{User: user}}
	owner, _ := kvmachine.LeaseOwner(m, id)
	allowed := owner == "" || owner == user
	var body []byte
	switch kind := r.random.IntN(21); {
	case kind == 20: // keeps snapshots small
		return kvmachine.AppendCompact(nil, max(1, m.Revision()))
	case kind < 3:
		return kvmachine.AppendOwnedGrant(nil, id, ttl, session.Owner{User: user})
	// The next four are those of an embedding program or an administrator.
	case kind == 3:
		return kvmachine.AppendGrant(nil, id, ttl)
	case kind == 4:
		return kvmachine.AppendSingle(nil, put)
	case kind == 5:
		return kvmachine.AppendRevoke(nil, id)
	case kind == 6:
		return kvmachine.AppendClock(nil, uint64(r.Now().Milliseconds()))
	case kind < 9:
		body = kvmachine.AppendSingle(nil, put)
	case kind == 9:
		body = kvmachine.AppendTxn(nil, model.Do(model.Nested(model.Do(put))))
	case kind < 12:
		body = kvmachine.AppendTxn(nil, model.If(model.Version([]byte("absent")).Greater(0)).Else(put))
	case kind < 14:
		q.use, body = renews, kvmachine.AppendRenew(nil, tenantLeases+1, id)
	case kind < 16:
		r.sequence++
		w.ID, w.Sequence, w.Acknowledged = uint64(id), r.sequence, r.sequence
		q.use, body = writesIn, kvmachine.AppendDelete(nil, key)
	case allowed:
		q.use, q.keys, body = revokes, leasesOf(m)[id].Keys, kvmachine.AppendRevoke(nil, id)
		own := func(k []byte) bool { return bytes.HasPrefix(k, []byte(user)) }
		w.Tenant.Keys, allowed, _ = kvmachine.LeaseDigest(m, id, own) // An error allows nothing.
	}
	if !allowed {
		return nil
	}
	body = kvmachine.Stamp(body, w)
	r.requests[string(body)] = q
	return body
}

func runTenants(t *testing.T, seed uint64, reached map[string]bool) {
	r := &tenantRun{requests: map[string]tenantRequest{}}
	r.referenceRun = newReferenceRun(t, seed, rand.New(rand.NewPCG(seed, 8)), r, reached)
	r.runFaults()
	for _, s := range r.servers {
		require.Equal(t, leasesOf(r.reference), leasesOf(kvmachine.Of(s.node.Group(kvGroup))), "%s", s.id)
	}
}

func TestTenantsStayApartUnderFaults(t *testing.T) {
	reached, ran := map[string]bool{}, 0
	for seed := uint64(1); seed <= *tenantSeeds; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			ran++
			runTenants(t, seed, reached)
		})
	}
	if t.Failed() || ran < 2 { // One seed need not reach everything.
		return
	}
	require.Contains(t, reached, reachedInstall)
	require.Contains(t, reached, "revokes a changed lease")
	for _, use := range []leaseUse{attaches, renews, revokes, writesIn} {
		require.Contains(t, reached, string(use)+" its own lease")
		require.Contains(t, reached, string(use)+" another's lease")
	}
}
