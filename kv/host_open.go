package kv

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/host/opener"
)

// Open opens the node and then its groups, one after the other. It blocks while their logs are
// recovered, but does not wait for a leader. Each group is served as soon as it is open.
//
// If this node's replica of a group is damaged, it is repaired from the other nodes and then
// opened. By default, Open waits at most 5 s for the repair. If the repair takes longer, Open
// continues without the group. The group stays closed until the repair is complete, and Host.Groups
// reports the damage. A group with no other replicas can't be repaired.
//
// If the damaged group has GroupOptions.Required set, Open waits for the whole repair. Open checks
// the repair once a minute, and fails if the repair is stuck.
//
// Open fails if all groups are damaged and none has another replica to repair it from. It also
// fails if the data directory is in use, belongs to another node or cluster, or holds a group that
// HostOptions.Groups omits. If ctx ends or the host is closed while Open is running, Open fails as
// soon as the current disk operation returns. The error of an interrupted Open wraps ErrClosed.
// Once Open has returned, ctx has no effect.
//
// Open also opens this node's groups from [Host.CreateGroup], and never fails because of one. It skips a group
// of HostOptions.Groups that was dropped, unless that is Required.
//
// Call Open only once. If Open fails, it closes the host.
func (h *Host) Open(ctx context.Context) error {
	if h.openCalled.Swap(true) {
		return errors.New("kv: Host.Open was called twice")
	}
	defer h.flushLog()
	if err := h.runner.Open(ctx); err != nil {
		return errors.Join(err, h.Stop())
	}
	return nil
}

// ErrGroupOmitted means that the data directory holds a replica of a group that the options
// do not list. [Open] and [Host.Open] then return an error that wraps ErrGroupOmitted.
var ErrGroupOmitted = opener.ErrOmitted
