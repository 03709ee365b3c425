package kvmachine

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

var administrator = access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})

// TestAWriteByOldRightsIsRefused: also one of a session, which may repeat it then.
func TestAWriteByOldRightsIsRefused(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendGrant(nil, 7, time.Minute))
	put := func(version, sequence uint64) []byte {
		w := session.Write{Allowed: version + 1}
		if sequence > 0 {
			w.ID, w.Sequence, w.Acknowledged = 7, sequence, 1
		}
		return Stamp(AppendSingle(nil, leased("k", 0)), w)
	}
	m.ok(put(0, 0))
	require.Equal(t, AccessVersion(1), m.ok(AppendAccess(nil, 0, administrator)).Data)
	m.refused(put(0, 0), model.ErrAccessChanged)
	m.refused(put(0, 1), model.ErrAccessChanged)
	m.ok(put(1, 1))
	m.refused(AppendAccess(nil, 7, access.SetUser(access.User{Name: "alice"})), model.ErrAccessChanged)
	require.Equal(t, AccessVersion(2), m.ok(AppendAccess(nil, 1, access.SetUser(access.User{Name: "alice"}))).Data)
	refusal, _ := m.do(AppendAccess(nil, 0, access.RemoveUser("root"))).Data.(error)
	require.ErrorContains(t, refusal, "at least one with the role admin")
	m.ok(AppendSingle(nil, leased("k", 0))) // the embedding program is unrestricted
}

// quotaOf returns the usage of the only quota.
func (f fed) quotaOf() access.Use {
	f.t.Helper()
	require.Len(f.t, f.QuotaUse(), 1)
	return f.QuotaUse()[0]
}

func TestQuotas(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	put := func(key string, bytes int) []byte { return AppendPut(nil, []byte(key), make([]byte, bytes)) }
	m.ok(put("a/1", 7))
	m.ok(put("b", 1000))
	m.ok(AppendAccess(nil, 0, access.SetQuota(access.Quota{Prefix: []byte("a/"), MaxBytes: 30, MaxKeys: 3})))
	require.Equal(t, uint64(10), m.quotaOf().Bytes, "what was there before counts")
	m.ok(put("a/2", 17))
	m.refused(put("a/3", 0), model.ErrQuota)
	m.ok(put("a/2", 16)) // less than before
	m.ok(put("b", 2000))
	m.refused(put("a/2", 18), model.ErrQuota)
	m.ok(AppendAccess(nil, 0, access.SetQuota(access.Quota{Prefix: []byte("a/"), MaxKeys: 3})))
	m.ok(put("a/3", 100))
	m.refused(put("a/4", 0), model.ErrQuota)
	m.refused(AppendTxn(nil, model.Do(model.Put([]byte("c"), nil), model.Put([]byte("a/4"), nil))), model.ErrQuota)
	m.ok(put("a/3", 200)) // no new key
	m.ok(AppendDeleteRange(nil, []byte("a/2"), []byte("a/4")))
	require.Equal(t, access.Use{Quota: access.Quota{Prefix: []byte("a/"), MaxKeys: 3}, Keys: 1, Bytes: 10}, m.quotaOf())
	m.ok(AppendGrant(nil, 7, time.Second))
	m.put("a/5", 7)
	m.ok(AppendClock(nil, 1e6))
	m.ok(AppendClock(nil, 2e6))
	require.Equal(t, uint64(1), m.quotaOf().Keys, "keys that go with their lease count no more")
	m.ok(AppendAccess(nil, 0, access.RemoveQuota([]byte("a/"))))
	require.Empty(t, m.QuotaUse())
	for i := range 9 {
		m.ok(put(fmt.Sprintf("a/%d", i), 0))
	}
}

func TestAccessIsInSnapshots(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendPut(nil, []byte("a/1"), []byte("value")))
	m.ok(AppendAccess(nil, 0, administrator, access.SetUser(access.User{Name: "alice"}),
		access.SetToken(access.Token{Hash: access.HashToken("t"), User: "alice"}),
		access.SetQuota(access.Quota{Prefix: []byte("a/"), MaxKeys: 3})))
	m.ok(AppendAccess(nil, 0, access.RemoveUser("alice"),
		access.SetRole(access.Role{Name: "r", Rules: []access.Rule{{Rights: access.Read}}})))
	image, err := m.Image()
	require.NoError(t, err)
	other := fed{NewMachine(btree.New()), t}
	require.NoError(t, other.Restore(image))
	require.NoError(t, image.Close())
	require.Equal(t, m.Access(), other.Access())
	require.Equal(t, m.QuotaUse(), other.QuotaUse())
	require.True(t, bytes.Equal(m.snapshot(), other.snapshot()))
	require.NoError(t, m.load(false), "as after a restart")
	require.Equal(t, other.Access(), m.Access())
}
