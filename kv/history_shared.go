package kv

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
)

// Only the leader compacts a store. So that the history does not depend on which node that is, each
// host records its limits in the store, and the leader applies the largest. The same record has the
// address of the host's etcd port, so that every member can list it.

const (
	// recordInterval is how often a host compares its settings with the recorded ones.
	recordInterval = time.Second
	// The first startChecks comparisons of a host with an etcd port are startInterval apart, so that
	// its address is recorded about when it becomes ready.
	startChecks   = 200
	startInterval = 50 * time.Millisecond
	// recordTimeout limits an attempt to record them.
	recordTimeout = 10 * time.Second
)

// sharedLimits returns the largest limits that this node or another member has set. REQUIRES: mu.
func (k *maintainer) sharedLimits(m *kvmachine.Machine) kvmachine.MemberSettings {
	shared, recorded := k.own, kvmachine.RecordedSettings(m)
	if len(recorded) == 0 {
		return shared
	}
	self, _ := k.group.Self()
	for _, member := range k.group.Members().Configuration.Members {
		other, ok := recorded[string(member.ID)]
		if !ok || member.ID == self.ID {
			continue
		}
		if shared.Keep >= 0 && (other.Keep < 0 || other.Keep > shared.Keep) {
			shared.Keep = other.Keep
		}
		shared.Bytes = max(shared.Bytes, other.Bytes)
	}
	return shared
}

// recordSettings keeps the recorded settings up to date until ctx is done or the group is dropped. It
// never raises the entry format, since that would rule out a downgrade. It also updates the history file.
func (s *Store) recordSettings(ctx context.Context) error {
	history := openHistoryFile(s)
	history.update()
	s.host.monitor.Ages.Store(s.group, &history.ages)
	defer s.host.monitor.Ages.Delete(s.group)
	etcd := s.host.Addr("etcd")
	if len(etcd) > kvmachine.MaxAddressBytes {
		etcd = "" // No real host name is this long.
	}
	ticker := time.NewTicker(recordInterval)
	defer ticker.Stop()
	if etcd != "" {
		ticker.Reset(startInterval)
	}
	for checks := 0; ; checks++ {
		if checks == startChecks && etcd != "" {
			ticker.Reset(recordInterval)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		if isDropped(s.group) {
			return nil
		}
		history.update()
		if entry := s.maintainer.outdatedRecord(etcd); entry != nil {
			attempt, cancel := context.WithTimeout(ctx, recordTimeout)
			_, _ = s.group.Append(attempt, node.AppendOptions{Forward: true}, entry) // A failure is retried.
			cancel()
		}
	}
}

// outdatedRecord returns an entry that corrects this node's record, or with which the leader removes
// that of a former member. It returns nil if there is nothing to do.
func (k *maintainer) outdatedRecord(etcd string) []byte {
	k.mu.Lock()
	own := k.own
	k.mu.Unlock()
	own.Etcd = etcd
	if !k.group.Role().Ready {
		k.scans.extend(&own)
	}
	recorded := kvmachine.RecordedSettings(kvmachine.Of(k.group))
	self, isMember := k.group.Self()
	if len(recorded) == 0 && own == (kvmachine.MemberSettings{}) || !isMember ||
		k.group.Format() < kvmachine.FormatSettings || k.group.KeepingUp() != nil {
		return nil
	}
	members := k.group.Members().Configuration
	if len(members.Members) > 1 && recorded[string(self.ID)] != own {
		return kvmachine.AppendSettings(nil, string(self.ID), own)
	}
	for id := range recorded {
		if _, isMember := members.Member(recordOwner(id)); !isMember && k.group.Role().Ready {
			return kvmachine.AppendSettings(nil, id, kvmachine.MemberSettings{})
		}
	}
	return nil
}
