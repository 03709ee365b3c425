package ledger

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ForgetMembers durably removes the Raft configuration that was passed to Create, so that the
// replica learns the group's members from a leader. ForgetMembers does nothing if the log's last
// index is above 0. After an error, ForgetMembers can be called again. Don't call it concurrently
// with another method that modifies the ledger.
func (l *Ledger) ForgetMembers() error {
	if l.Last().Index > 0 {
		return nil
	}
	return l.SetFirstMembers(raft.Configuration{})
}

// SetFirstMembers durably replaces the configuration that was passed to Create. It does nothing once the log
// was trimmed or reset. Only the syncer may call it. After an error it can be called again.
func (l *Ledger) SetFirstMembers(c raft.Configuration) error {
	b := l.Base()
	if b.ID.Index > 0 || b.Configuration.Equal(c) {
		return nil
	}
	b.Configuration = c.Clone()
	path := l.names.base(l.group.baseEpoch)
	if err := fs.WriteFileAtomic(l.opts.FS, l.names.dir, path, encodeBase(b)); err != nil {
		return fmt.Errorf("ledger: writing %s: %w", path, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idx.base.Configuration = b.Configuration
	return nil
}
