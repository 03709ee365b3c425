package kvmachine_test

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// oracleAccess is what an oracle has of the access state: how often it was changed, and the quotas.
type oracleAccess struct {
	version uint64
	quotas  map[string]access.Quota
}

// accessChange changes some quotas, and may name a version that the state has to have.
func (g generator) accessChange() commandOf {
	seen := uint64(max(g.rng.IntN(8)-4, 0))
	changes := []access.Change{access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})}
	quotas := map[string]access.Quota{}
	for range 1 + g.rng.IntN(2) {
		prefix := g.key()[:g.rng.IntN(2)]
		q := access.Quota{Prefix: prefix, MaxKeys: g.rng.Uint64N(6), MaxBytes: g.rng.Uint64N(16)}
		if q.MaxKeys+q.MaxBytes == 0 {
			changes = append(changes, access.RemoveQuota(prefix))
		} else {
			changes = append(changes, access.SetQuota(q))
		}
		quotas[string(prefix)] = q
	}
	return commandOf{kvmachine.AppendAccess(nil, seen, changes...), func(o *oracle) any {
		if seen != 0 && seen != o.version {
			return model.ErrAccessChanged
		}
		o.version++
		if o.quotas == nil {
			o.quotas = map[string]access.Quota{}
		}
		maps.Copy(o.quotas, quotas)
		maps.DeleteFunc(o.quotas, func(_ string, q access.Quota) bool { return q.MaxKeys+q.MaxBytes == 0 })
		return kvmachine.AccessVersion(o.version)
	}}
}

// allowed is a command that a version of the access state has allowed, of the first ones.
func (g generator) allowed(now model.Revision) commandOf {
	c, version := g.plainCommand(now), g.rng.Uint64N(8)
	if len(c.body) < 8 {
		return c
	}
	return commandOf{kvmachine.AllowedBy(c.body, version), func(o *oracle) any {
		before := *o
		if data := c.apply(&before); data == kvop.ErrMalformed || data == model.ErrDuplicateWrite {
			return data
		}
		if version != o.version {
			return model.ErrAccessChanged
		}
		return c.apply(o)
	}}
}

// overQuota reports whether the puts of a transaction exceed a quota.
func (o *oracle) overQuota(t model.Txn) bool {
	now := o.states[len(o.states)-1]
	puts, _ := o.puts(t)
	for _, use := range o.uses() {
		keys, size := int(use.Keys), int(use.Bytes)
		for _, put := range puts {
			before, found := now[string(put.Key)]
			switch {
			case !bytes.HasPrefix(put.Key, use.Prefix):
			case found:
				size += len(put.Value) - len(before.Value)
			default:
				keys, size = keys+1, size+len(put.Key)+len(put.Value)
			}
		}
		if use.MaxKeys > 0 && keys > max(int(use.MaxKeys), int(use.Keys)) ||
			use.MaxBytes > 0 && size > max(int(use.MaxBytes), int(use.Bytes)) {
			return true
		}
	}
	return false
}

// puts are those that a transaction would carry out, including its adds. ok is false if one of those
// finds no number.
func (o *oracle) puts(t model.Txn) (puts []model.Op, ok bool) {
	ok = true
	for _, op := range o.branch(t) {
		switch op.Kind {
		case model.OpPut:
			puts = append(puts, op)
		case model.OpAdd:
			put, valid := addAsPut(o.states[len(o.states)-1], op)
			puts, ok = append(puts, put), ok && valid
		case model.OpTxn:
			nested, valid := o.puts(*op.Txn)
			puts, ok = append(puts, nested...), ok && valid
		}
	}
	return puts, ok
}

// uses counts what is below the prefixes with a quota.
func (o *oracle) uses() []access.Use {
	uses := []access.Use{}
	for _, prefix := range slices.Sorted(maps.Keys(o.quotas)) {
		use := access.Use{Quota: o.quotas[prefix]}
		for key, item := range o.states[len(o.states)-1] {
			if bytes.HasPrefix([]byte(key), use.Prefix) {
				use.Keys, use.Bytes = use.Keys+1, use.Bytes+uint64(len(key)+len(item.Value))
			}
		}
		uses = append(uses, use)
	}
	return uses
}

func compareAccess(t *testing.T, o *oracle, m *kvmachine.Machine) {
	t.Helper()
	require.Equal(t, o.version, m.Access().Version)
	require.Equal(t, o.uses(), m.QuotaUse())
}
