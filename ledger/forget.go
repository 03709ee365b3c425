package ledger

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ForgetMembers durably removes the Raft configuration that was passed to Create, so that the
// replica learns the group's members from a leader. ForgetMembers does nothing if the log's last
// index is above 0. After an error, ForgetMembers can be called again. Don't call it concurrently
// with another method that modifies the ledger.
func (l *Ledger) ForgetMembers() error {
	b := l.Base()
	if l.Last().Index > 0 || len(b.Configuration.Members) == 0 {
		return nil
	}
	b.Configuration = raft.Configuration{}
	path := l.names.base(l.group.baseEpoch)
	if err := fs.WriteFileAtomic(l.opts.FS, l.names.dir, path, encodeBase(b)); err != nil {
		return fmt.Errorf("ledger: writing %s: %w", path, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idx.base.Configuration = b.Configuration
	return nil
}
