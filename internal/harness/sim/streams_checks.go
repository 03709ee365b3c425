package sim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/store/streamread"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// In plans with streams (Plan.Streams), replicas are compared with streamModel:
//
//   - every replica has the model's offsets, sizes and results after each entry that it applies;
//   - a read returns exactly the model's messages, and the replica has their transactions' keys;
//   - retention removes no message early, by size or in true time;
//   - no replica's log begins after a retained message, whether it serves, restarts or catches up;
//   - a learner is promoted only when it has the messages that were there when it was added,
//     unless the operator forces it;
//   - logs are trimmed once all messages have expired or were deleted, and past sparse messages.

// appliesFirst hands the model an entry that no replica had applied before.
func (w *World) appliesFirst(e *statemachine.Entry, known *appliedEntry) {
	if w.streams == nil {
		return
	}
	want, err := w.streams.apply(*e, known.body)
	if err == nil && known.data != 0 && known.data != want {
		err = errors.New("a replica returns another result than a machine that has never restarted")
	}
	known.data = want
	if err != nil {
		w.violate(fmt.Errorf("streams: entry %d: %w", e.Index, err))
	}
}

// checkStreams checks a machine's streams after it has applied entries.
func (w *World) checkStreams(m *recordedMachine) {
	if w.streams == nil {
		return
	}
	for _, x := range w.streams.streams {
		view, err := kvmachine.Stream(m.Machine, x.name)
		view.Info.Name = x.name
		if want := x.at(raft.Index(m.Applied())); err == nil && view.Info != want.StreamInfo {
			w.violate(fmt.Errorf("streams: at entry %d %s has %+v; expected %+v",
				m.Applied(), m.host.id, view.Info, want.StreamInfo))
		}
	}
}

// checkRetainedMessages checks a replica of the store whose log has a new base. A replica acknowledges only
// entries that it has, so together with law 2 this means that a quorum has each retained message.
func (w *World) checkRetainedMessages(l *host, base raft.Index) {
	if w.streams == nil || l.lost {
		return
	}
	switch oldest := w.streams.oldestRetained(); {
	case oldest == 0 || base == 0:
	case base >= oldest:
		w.violate(fmt.Errorf("streams: the log of %s begins after entry %d, and entry %d has a retained message",
			l.id, base, oldest))
	default:
		w.coverage.once(trimmedBelowMessages)
	}
}

// installedWithMessages checks that a replica which has installed a snapshot has the retained
// messages before it.
func (w *World) installedWithMessages(l *host, index raft.Index) {
	if w.streams == nil || !l.up() {
		return
	}
	w.checkRetainedMessages(l, l.groups[kvAt].Ledger().BaseID().Index)
	if oldest := w.streams.oldestRetained(); oldest == 0 || oldest > index {
		return
	}
	w.coverage.once(installedWithRetainedLog)
	if !l.holds(kvAt, index) && !l.disk.Crashed() {
		w.violate(fmt.Errorf("streams: %s has installed the snapshot at entry %d without the log before it",
			l.id, index))
	}
}

// promotedWithMessages checks a learner of the store that was promoted without Force.
func (w *World) promotedWithMessages(id raft.NodeID) {
	l := w.hosts[w.number(id)]
	forced := l.forcedVoter
	l.forcedVoter = false
	if w.streams == nil || forced {
		return
	}
	var added raft.Index
	for _, c := range slices.Backward(w.laws.members[kvAt].committed) {
		if m, _ := c.Configuration.Member(id); !m.Promote {
			break
		}
		added = c.ID.Index
	}
	for _, x := range w.streams.streams {
		then := x.at(added)
		if then.Generation != x.now.Generation || then.Next <= x.now.First {
			continue
		}
		if entry := then.messages[then.Next-1].entry; !l.holds(kvAt, entry) {
			w.violate(fmt.Errorf("streams: %s is promoted without the message of entry %d", id, entry))
		}
	}
}

// checkRead reads a page from a replica that serves, and compares it with the model. It reports
// false if the replica is unable to read for a reason that is allowed. opts.Limit is 1 to pageLimit.
func (l *host) checkRead(x *modelStream, opts model.StreamReadOptions) (served bool, err error) {
	g := l.groups[kvAt]
	m, _ := l.store()
	want := x.at(raft.Index(m.Applied()))
	page, err := streamread.Page(kvmachine.Group{Group: g}, g.Ledger(), new(budget.Shared), x.name, opts)
	_, removed := errors.AsType[*model.OffsetError](err)
	switch {
	case opts.Generation != 0 && opts.Generation != want.Generation && errors.Is(err, model.ErrStreamDeleted):
		return true, nil
	case errors.Is(err, node.ErrStateLost) && g.Ledger().BaseID().Index > 0:
		return false, nil // A snapshot has replaced its log, and not yet its machine.
	case err != nil && !removed && (l.excused || l.lost || l.diskFaults > 0 || l.disk.Crashed()):
		return false, nil
	case l.corruption.active && errors.As(err, new(*ledger.CorruptionError)):
		return false, nil
	case err == nil:
		err = errors.Join(want.samePage(opts, &page), sameKeys(m, page.Messages))
	case removed:
		err = want.sameRefusal(opts, err)
	}
	if err != nil {
		return false, fmt.Errorf("streams: at entry %d %s reads %+v of %+v: %w",
			m.Applied(), l.id, opts, want.StreamInfo, err)
	}
	return true, nil
}

// start returns the offset at which a read has to begin. ok is false if it has to be refused.
func (s *streamState) start(opts model.StreamReadOptions) (offset uint64, ok bool) {
	offset = max(opts.Offset, s.First)
	for offset < s.Next && s.messages[offset].Time.Before(opts.Time) {
		offset++
	}
	return offset, opts.Offset >= s.First || opts.SkipRemoved || !opts.Time.IsZero()
}

func (s *streamState) sameRefusal(opts model.StreamReadOptions, err error) error {
	got, _ := errors.AsType[*model.OffsetError](err)
	if _, ok := s.start(opts); ok || *got != (model.OffsetError{Stream: s.Name, Asked: opts.Offset, First: s.First}) {
		return err
	}
	return nil
}

func (s *streamState) samePage(opts model.StreamReadOptions, page *model.StreamPage) error {
	from, ok := s.start(opts)
	if !ok || (opts.Generation != 0 && opts.Generation != s.Generation) || page.Info != s.StreamInfo {
		return fmt.Errorf("expected an error or another stream, found a page of %+v", page.Info)
	}
	want := s.messages[min(from, s.Next):s.Next]
	want = want[:min(opts.Limit, len(want))]
	if n := len(page.Messages); opts.MaxBytes > 0 && n > 0 {
		want = want[:min(n, len(want))]
	}
	if len(page.Messages) != len(want) || page.Next != from+uint64(len(want)) {
		return fmt.Errorf("expected %d messages from offset %d, found %d and the next offset %d",
			len(want), from, len(page.Messages), page.Next)
	}
	for i := range want {
		if got := &page.Messages[i]; !sameMessage(got, &want[i].Message) {
			return fmt.Errorf("expected %s, found %s", describeMessage(&want[i].Message), describeMessage(got))
		}
	}
	return nil
}

func sameMessage(a, b *model.Message) bool {
	return a.Stream == b.Stream && a.Offset == b.Offset && a.Revision == b.Revision && a.Time.Equal(b.Time) &&
		bytes.Equal(a.Key, b.Key) && slices.Equal(a.Headers, b.Headers) && bytes.Equal(a.Body, b.Body)
}

func describeMessage(m *model.Message) string {
	return fmt.Sprintf("offset %d of %s, revision %d, time %d, key %q, headers %q, body %.16q of %d bytes",
		m.Offset, m.Stream, m.Revision, m.Time.UnixNano(), m.Key, m.Headers, m.Body, len(m.Body))
}

// sameKeys checks that the machine has the keys that the messages' transactions have put.
func sameKeys(m *kvmachine.Machine, messages []model.Message) error {
	for i := range messages {
		if key := messages[i].Key; len(key) > 0 {
			got, err := m.Get(key, model.Latest)
			if errors.Is(err, statemachine.ErrClosed) {
				return nil // A snapshot has taken the keys' memory, so readers wait for its newer state.
			}
			if err != nil || got.Item.ModRevision != messages[i].Revision {
				return fmt.Errorf("%s is visible, and its key has revision %d (%v)",
					describeMessage(&messages[i]), got.Item.ModRevision, err)
			}
		}
	}
	return nil
}

// pageLimit is a number of messages that always fit into a page.
const pageLimit = kvlimit.DefaultPageBytes / largestMessage

// compareStreams reads all retained messages from replicas that have converged.
func (w *World) compareStreams(hosts []*host) error {
	if w.streams == nil {
		return nil
	}
	for _, l := range hosts {
		for _, x := range w.streams.streams {
			for offset := x.now.First; offset <= x.now.Next; offset += pageLimit {
				served, err := l.checkRead(x, model.StreamReadOptions{Offset: offset, Limit: pageLimit})
				if err != nil {
					return err
				}
				if !served || !replayed(l.groups[kvAt]) {
					return fmt.Errorf("streams: %s has converged, and does not serve %s", l.id, x.name)
				}
			}
		}
	}
	return nil
}

const (
	// drainAge is the retention with which a run ends, and drainedWithin how soon all messages have to
	// be gone then.
	drainAge      = 300 * time.Millisecond
	drainedWithin = 5 * time.Second
	// drainWrite is the size in bytes of the writes that lead to a snapshot and a trim.
	drainWrite = 1 << 10
)

// drainStreams deletes streams or lets their messages expire, and requires that every replica then
// trims its log past them. All nodes must be healthy.
func (w *World) drainStreams() error {
	if !w.Plan.Streams.Drain || w.streams.oldestRetained() == 0 {
		return nil
	}
	var txn model.Txn
	for _, x := range w.streams.streams {
		op := model.SetRetention(x.name, model.Retention{KeepFor: drainAge})
		if w.random.IntN(3) == 0 {
			op = model.DeleteStream(x.name)
		}
		txn.Success = append(txn.Success, op)
	}
	hosts, request := w.healthy(), &ownRequest{world: w, group: kvAt}
	if err := w.run("the end of all retention", servedWithin+drainedWithin, func() bool {
		if request.asked() {
			request.poll()
		} else if l := w.leader(hosts, kvAt); l != nil && !request.served && w.Now() >= request.again {
			request.op = w.clients[0].writeStreams(txn, false)
			request.submit(l)
		}
		return request.served && w.streams.oldestRetained() == 0
	}); err != nil {
		return err
	}
	w.coverage.once(streamsDrained)
	return w.awaitTrim(hosts, w.streams.lastAppend)
}

// awaitTrim writes until the logs of all members of the store begin after an entry. The writes slow
// down, because a leader keeps its log for a while after it has sent a snapshot.
func (w *World) awaitTrim(hosts []*host, entry raft.Index) error {
	members, began := w.members(kvAt), w.Now()
	write := []*ownRequest{{world: w, group: kvAt, size: drainWrite}}
	return w.run(fmt.Sprintf("a trim past entry %d", entry), convergeWithin, func() bool {
		if w.served(write, hosts) {
			write[0] = &ownRequest{world: w, group: kvAt, size: drainWrite, again: w.Now() + (w.Now()-began)/64}
		}
		return !slices.ContainsFunc(members, func(l *host) bool {
			return !l.up() || l.groups[kvAt].Ledger().BaseID().Index < entry
		})
	})
}
