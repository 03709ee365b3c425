package sim

import (
	"bytes"
	"context"
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// The laws of quotas: the usage that a machine reports for a prefix matches its keys, and no write
// exceeds a limit. All machines are compared at the end, and their refusals as they apply entries.

// quotaPrefixes are those that get quotas.
var quotaPrefixes = []string{"", "key-", "key-1", "leased/", "once/"}

// quota draws a quota that the clients soon reach, or removes one.
func (c *client) quota() edit {
	r, change := c.random, access.Change{}
	prefix := []byte(quotaPrefixes[r.IntN(len(quotaPrefixes))])
	if r.IntN(3) == 0 {
		change = access.RemoveQuota(prefix)
	} else {
		change = access.SetQuota(access.Quota{
			Prefix: prefix, MaxKeys: uint64(r.IntN(8)), MaxBytes: uint64(1 + r.IntN(20_000)),
		})
	}
	return edit{change, func(*accessModel) {}}
}

// checkQuotas checks a machine's quotas after it has applied entries.
func (w *World) checkQuotas(m *recordedMachine) {
	if !w.Plan.Users {
		return
	}
	version := m.Access().Version
	if n := w.accessVersionAtEntry(node.Index(m.Applied())); version != uint64(n) {
		w.violate(fmt.Errorf("law 10: at entry %d %s has version %d of the access state, and %d changes were made",
			m.Applied(), m.host.id, version, n))
	}
	uses := m.QuotaUse()
	for i := range uses {
		u := &uses[i]
		keys, size, err := m.below(u.Prefix)
		if err != nil {
			return // the machine has been closed
		}
		if keys != u.Keys || size != u.Bytes {
			w.violate(fmt.Errorf(
				"quotas: at entry %d %s says that %d keys with %d bytes are below %q, and there are %d with %d",
				m.Applied(), m.host.id, u.Keys, u.Bytes, u.Prefix, keys, size))
		}
		if m.usesOf == version &&
			((u.MaxKeys > 0 && keys > max(u.MaxKeys, m.uses[i].Keys)) ||
				(u.MaxBytes > 0 && size > max(u.MaxBytes, m.uses[i].Bytes))) {
			w.violate(fmt.Errorf(
				"quotas: at entry %d %s lets %q grow to %d keys and %d bytes, and its limits are %d and %d",
				m.Applied(), m.host.id, u.Prefix, keys, size, u.MaxKeys, u.MaxBytes))
		}
	}
	m.uses, m.usesOf = uses, version
}

// below counts the keys with a prefix, and their bytes with those of their values.
func (m *recordedMachine) below(prefix []byte) (keys, size uint64, err error) {
	all, err := m.Range(context.Background(), model.RangeOptions{From: prefix, To: model.PrefixEnd(prefix)})
	for _, item := range all.Items {
		if bytes.HasPrefix(item.Key, prefix) {
			keys, size = keys+1, size+uint64(len(item.Key)+len(item.Value))
		}
	}
	return keys, size, err
}
